// Package mdtest gives tests the code blocks of Markdown pages. A test ends if the page, the section or the code that it asks
// for is missing, so moving any of them cannot silently disable the test.
//
// The package recognizes only what the manual uses: headings that begin with #, and fences of backticks. A full parser would
// become a dependency of the module that users of the Go client download.
package mdtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Page is a Markdown page, or a part of one. Its methods end the test if they find nothing.
type Page struct {
	t    testing.TB
	name string
	Text string
}

// Read reads a page. A relative path starts at the root of the repository, as in "docs/README.md".
func Read(t testing.TB, path string) Page {
	t.Helper()
	if !filepath.IsAbs(path) {
		path = filepath.Join(repositoryRoot(), path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("reading a page: %v", err)
	}
	return FromText(t, path, string(text))
}

// FromText returns a page with the given text. The name appears in failures.
func FromText(t testing.TB, name, text string) Page {
	return Page{t: t, name: name, Text: text}
}

// repositoryRoot searches upward from the working directory, because -trimpath removes the source's path from the binary.
func repositoryRoot() string {
	dir, _ := os.Getwd() // after an error, Read reports the missing file
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "internal", "mdtest")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

// Section returns the first section with that title, including its subsections.
func (p Page) Section(title string) Page {
	p.t.Helper()
	first, later := p.findHeading(title)
	end := len(p.Text)
	if i := slices.IndexFunc(later, func(h heading) bool { return h.level <= first.level }); i >= 0 {
		end = later[i].offset
	}
	return FromText(p.t, fmt.Sprintf("%s under %q", p.name, title), p.Text[first.offset:end])
}

// Before returns everything above the first heading with that title.
func (p Page) Before(title string) Page {
	p.t.Helper()
	first, _ := p.findHeading(title)
	return FromText(p.t, fmt.Sprintf("%s before %q", p.name, title), p.Text[:first.offset])
}

func (p Page) findHeading(title string) (found heading, later []heading) {
	p.t.Helper()
	headings, _ := parse(p.Text)
	i := slices.IndexFunc(headings, func(h heading) bool { return h.title == title })
	if i < 0 {
		p.t.Fatalf("%s has no heading %q", p.name, title)
	}
	return headings[i], headings[i+1:]
}

// Blocks returns the blocks in the given languages, or all blocks if no language is given.
func (p Page) Blocks(languages ...string) []Block {
	p.t.Helper()
	blocks := Scan(p.Text, languages...)
	if len(blocks) == 0 {
		kind := "code"
		if len(languages) > 0 {
			kind = strings.Join(languages, " or ")
		}
		p.t.Fatalf("%s has no %s block", p.name, kind)
	}
	return blocks
}

// Code returns the code of the first block in a language.
func (p Page) Code(language string) string {
	p.t.Helper()
	return p.Blocks(language)[0].Code
}

// CodeWith returns the code of the first block in a language that contains a text.
func (p Page) CodeWith(language, text string) string {
	p.t.Helper()
	blocks := p.Blocks(language)
	i := slices.IndexFunc(blocks, func(b Block) bool { return strings.Contains(b.Code, text) })
	if i < 0 {
		p.t.Fatalf("%s has no %s block with %q", p.name, language, text)
	}
	return blocks[i].Code
}

// Line returns the first line of code that begins with a prefix, without its newline.
func (p Page) Line(prefix string) string {
	p.t.Helper()
	for _, block := range p.Blocks() {
		for line := range strings.SplitSeq(block.Code, "\n") {
			if strings.HasPrefix(line, prefix) {
				return line
			}
		}
	}
	p.t.Fatalf("%s has no line of code that begins with %q", p.name, prefix)
	return ""
}

// Shows reports whether one of the blocks in a language has exactly this code.
func (p Page) Shows(language, code string) bool {
	p.t.Helper()
	return slices.ContainsFunc(p.Blocks(language), func(b Block) bool { return b.Code == code })
}
