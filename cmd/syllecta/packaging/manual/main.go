// Command manual copies documentation pages from the repository into a release package, and rewrites their links so that they
// still work. build.sh runs it:
//
//	manual -from CHECKOUT -to DIRECTORY -revision COMMIT SOURCE=COPY…
//
// A link to one of the SOURCE files then leads to its COPY. A link to any other file of the checkout leads to that revision in
// the public repository.
package main

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const repository = "https://github.com/syllecta/syllecta"

// codeOrLink matches a Markdown link, and captures its target. It also matches code blocks and inline code, so that brackets
// in code are never mistaken for a link.
var codeOrLink = regexp.MustCompile("(?ms:^ *```.*?^ *```)|`[^`\n]*`|\\]\\(([^)\\s]+)")

// manual is the set of files that one package holds.
type manual struct {
	checkout fs.FS
	revision string
	copies   map[string]string // from a path in the checkout to a path in the package
}

func main() {
	from := flag.String("from", ".", "the root of the checkout")
	to := flag.String("to", ".", "the directory for the copies")
	revision := flag.String("revision", "main", "the commit or tag for links to files that are not copied")
	flag.Parse()
	m, err := newManual(os.DirFS(*from), *revision, flag.Args())
	if err == nil {
		err = m.write(*to)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func newManual(checkout fs.FS, revision string, pairs []string) (manual, error) {
	m := manual{checkout: checkout, revision: revision, copies: map[string]string{}}
	sources := map[string]string{}
	for _, pair := range pairs {
		source, name, _ := strings.Cut(pair, "=")
		if !fs.ValidPath(source) || !fs.ValidPath(name) {
			return manual{}, fmt.Errorf("%q is not allowed; it must be two relative paths, such as docs/API.md=API.md", pair)
		}
		if other, taken := sources[name]; taken {
			return manual{}, fmt.Errorf("%s and %s would both be copied to %s", other, source, name)
		}
		m.copies[source] = name
		sources[name] = source
	}
	return m, nil
}

func (m manual) write(dir string) error {
	for source, name := range m.copies {
		content, err := fs.ReadFile(m.checkout, source)
		if err != nil {
			return err
		}
		if path.Ext(source) == ".md" {
			content = []byte(m.relink(source, string(content)))
		}
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// relink returns the text of a page with links that work from the page's copy.
func (m manual) relink(page, text string) string {
	return codeOrLink.ReplaceAllStringFunc(text, func(match string) string {
		link, isLink := strings.CutPrefix(match, "](")
		target, _, _ := strings.Cut(link, "#")
		if !isLink || target == "" || strings.Contains(target, ":") {
			return match
		}
		return "](" + m.address(page, path.Join(path.Dir(page), target)) + strings.TrimPrefix(link, target)
	})
}

// address returns the link that leads from the copy of `page` to `target`, which is a file or directory of the checkout.
func (m manual) address(page, target string) string {
	root := strings.Repeat("../", strings.Count(m.copies[page], "/"))
	// A link to a directory shows the README of the directory.
	for _, source := range []string{target, path.Join(target, "README.md")} {
		if name, copied := m.copies[source]; copied {
			return root + name
		}
	}

	// A directory without a README counts as copied if one of its files was copied into a directory of the same name.
	for _, source := range slices.Sorted(maps.Keys(m.copies)) {
		rest, inside := strings.CutPrefix(source, target+"/")
		dir, kept := strings.CutSuffix(m.copies[source], "/"+rest)
		if inside && kept && path.Base(dir) == path.Base(target) {
			return root + dir
		}
	}
	view := "blob"
	switch path.Ext(target) {
	case ".png", ".jpg", ".gif", ".svg":
		view = "raw" // The view "blob" would return an HTML page instead of the picture.
	}
	return repository + "/" + path.Join(view, m.revision, target)
}
