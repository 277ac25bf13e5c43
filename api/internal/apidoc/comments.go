package apidoc

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
)

// comments holds the Go comments that become the descriptions of the API. Only the first paragraph of a comment is used, so notes
// for developers belong in a later paragraph.
type comments struct {
	// text maps a name to its comment. The name is that of a type, a field ("Plan.Name") or a handler.
	text map[string]string
	// jsonNames maps the Go name of a field to its JSON name. All types share this map, so if two types have a field with
	// the same Go name, the type that is read last wins.
	jsonNames map[string]string
	// files maps the name of a function to the file that declares it.
	files map[string]string
}

func readComments() (*comments, error) {
	c := &comments{
		text:      make(map[string]string),
		jsonNames: make(map[string]string),
		files:     make(map[string]string),
	}
	for _, pattern := range []string{"internal/*api/*.go", "types/*.go"} {
		names, _ := filepath.Glob(pattern) // only a malformed pattern fails
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			for _, d := range file.Decls {
				c.add(d, name)
			}
		}
	}
	return c, nil
}

// add stores the comments of a top-level declaration. It skips methods.
func (c *comments) add(decl ast.Decl, file string) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		if decl.Recv == nil {
			c.text[decl.Name.Name] = firstParagraph(decl.Doc)
			c.files[decl.Name.Name] = file
		}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			if spec, ok := spec.(*ast.TypeSpec); ok {
				c.addType(spec, decl.Doc, file)
			}
		}
	}
}

// addType stores the comment on a type. If the type is a struct in the package api/types, addType also stores the comments
// on its fields. declDoc is the comment above the keyword "type".
func (c *comments) addType(spec *ast.TypeSpec, declDoc *ast.CommentGroup, file string) {
	doc := spec.Doc
	if doc == nil {
		doc = declDoc
	}
	c.text[spec.Name.Name] = firstParagraph(doc)

	if s, ok := spec.Type.(*ast.StructType); ok && strings.HasPrefix(file, "types") {
		c.addFields(spec.Name.Name, s)
	}
}

func (c *comments) addFields(typeName string, s *ast.StructType) {
	for _, f := range s.Fields.List {
		if f.Tag == nil {
			continue
		}
		for _, name := range f.Names {
			c.text[typeName+"."+name.Name] = firstParagraph(f.Doc)
			if _, tag, ok := strings.Cut(f.Tag.Value, `json:"`); ok {
				c.jsonNames[name.Name] = tag[:strings.IndexAny(tag, `,"`)]
			}
		}
	}
}

func firstParagraph(doc *ast.CommentGroup) string {
	text, _, _ := strings.Cut(doc.Text(), "\n\n")
	return strings.Join(strings.Fields(text), " ")
}

// of returns the description for a name, which it derives from that name's comment. It returns "" if there is no comment. It
// removes the name from the start of the comment, and rewrites the words that follow:
//
//	Slug is the tenant's slug.          The tenant's slug.
//	Voter says that the node votes.     True if the node votes.
//	Note says why no event was found.   Why no event was found.
//	Scope is that of the claim.         The `scope` of the claim.
//	Force removes the node.             Removes the node.
func (c *comments) of(name string) string {
	ownName := name[strings.Index(name, ".")+1:] // for a field, drops the "Type." before its name
	text := strings.TrimPrefix(c.text[name], ownName+" ")
	text = strings.TrimPrefix(text, "is ")
	text = strings.TrimPrefix(text, "are ")
	if rest, ok := strings.CutPrefix(text, "says that "); ok {
		text = "true if " + rest
	}
	text = strings.TrimPrefix(text, "says ")
	text = strings.TrimPrefix(text, "say ")
	for _, begin := range []string{"that of ", "those of "} {
		if rest, ok := strings.CutPrefix(text, begin); ok {
			text = "the `" + c.jsonNames[ownName] + "` of " + rest
		}
	}

	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + c.withJSONNames(text[1:])
}

// goName matches a capitalised word inside a sentence, with the two characters before the word.
var goName = regexp.MustCompile(`[a-z,;:] ([A-Z][A-Za-z]*)\b`)

// withJSONNames replaces the Go names of fields by their JSON names in backticks. It leaves a word alone that begins a sentence, or
// that has only capitals, such as URL.
func (c *comments) withJSONNames(text string) string {
	return goName.ReplaceAllStringFunc(text, func(match string) string {
		before := match[:2]
		word := match[2:]
		name := c.jsonNames[word]
		if name == "" || !strings.ContainsFunc(word, unicode.IsLower) {
			return match
		}
		return before + "`" + name + "`"
	})
}
