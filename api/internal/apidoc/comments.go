package apidoc

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
)

// comments are the first paragraphs of the comments on types, on their fields ("Plan.Name"), on handlers and on kinds of errors.
// They are the descriptions of the API. What only developers need comes in a later paragraph.
type comments struct {
	text map[string]string
	// jsonNames are those of fields by their names in Go, to which comments refer.
	jsonNames map[string]string
	// files are the names of the files in which functions are.
	files map[string]string
}

func readComments() (*comments, error) {
	c := &comments{make(map[string]string), make(map[string]string), make(map[string]string)}
	for _, pattern := range []string{"internal/*api/*.go", "types/*.go", "internal/problem/errors.go"} {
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

func (c *comments) add(d ast.Decl, file string) {
	if f, ok := d.(*ast.FuncDecl); ok {
		if f.Recv == nil {
			c.text[f.Name.Name], c.files[f.Name.Name] = firstParagraph(f.Doc), file
		}
		return
	}
	g := d.(*ast.GenDecl)
	for _, spec := range g.Specs {
		switch spec := spec.(type) {
		case *ast.ValueSpec:
			if code := errorCode(spec); code != "" {
				_, c.text[code], _ = strings.Cut(firstParagraph(spec.Doc), ": ")
			}
		case *ast.TypeSpec:
			doc := spec.Doc
			if doc == nil {
				doc = g.Doc
			}
			c.text[spec.Name.Name] = firstParagraph(doc)
			if s, ok := spec.Type.(*ast.StructType); ok && strings.HasPrefix(file, "types") {
				c.addFields(spec.Name.Name, s)
			}
		}
	}
}

// errorCode returns the code in the declaration of a problem.Kind, or "".
func errorCode(spec *ast.ValueSpec) string {
	if len(spec.Values) == 1 {
		if pointer, ok := spec.Values[0].(*ast.UnaryExpr); ok {
			kind, ok := pointer.X.(*ast.CompositeLit)
			if ok && fmt.Sprint(kind.Type) == "Kind" {
				return strings.Trim(kind.Elts[0].(*ast.BasicLit).Value, `"`)
			}
		}
	}
	return ""
}

func (c *comments) addFields(of string, s *ast.StructType) {
	for _, f := range s.Fields.List {
		if f.Tag == nil {
			continue
		}
		for _, name := range f.Names {
			c.text[of+"."+name.Name] = firstParagraph(f.Doc)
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

// of returns the comment on a name as a sentence that does not begin with the name. It returns "" if there is none.
func (c *comments) of(name string) string {
	text := c.text[name]
	text = strings.TrimPrefix(text, name[strings.Index(name, ".")+1:]+" ")
	for _, begin := range []string{"is ", "are "} {
		text = strings.TrimPrefix(text, begin)
	}
	if rest, ok := strings.CutPrefix(text, "says that "); ok {
		text = "true if " + rest
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "says "), "say ")
	for _, begin := range []string{"that of ", "those of "} {
		if rest, ok := strings.CutPrefix(text, begin); ok {
			text = "the `" + c.jsonNames[name[strings.Index(name, ".")+1:]] + "` of " + rest
		}
	}
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + c.inJSON(text[1:])
}

var goName = regexp.MustCompile(`[a-z,;:] ([A-Z][A-Za-z]*)\b`)

// inJSON replaces the names of fields in Go by those in JSON. A word that begins a sentence is no name.
func (c *comments) inJSON(text string) string {
	return goName.ReplaceAllStringFunc(text, func(match string) string {
		name := c.jsonNames[match[2:]]
		if name == "" || strings.IndexFunc(match[2:], unicode.IsLower) < 0 {
			return match
		}
		return match[:2] + "`" + name + "`"
	})
}
