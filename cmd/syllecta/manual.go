package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/docs"
)

func newManual(t *cli.Terminal) *cobra.Command {
	index, indexErr := readManualIndex()
	return &cobra.Command{
		Use:   "manual [PAGE]",
		Short: "Read the built-in manual",
		Long: `Print a page of the manual as Markdown. Without PAGE, list all pages. The manual is built into the
binary, so this works offline.

PAGE can be a path from a warning, a link from another page, or an alert's runbook_url.`,
		Example: `  syllecta manual
  syllecta manual emergencies/disk-full.md | less`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: index.pages,
		RunE: cli.Verb(func(_ *cobra.Command, args []string) (err error) {
			if indexErr != nil {
				return indexErr
			}
			text := []byte(strings.Join(index.pages, "\n") + "\n")
			if len(args) > 0 {
				if text, err = index.read(args[0]); err != nil {
					return err
				}
			}
			_, err = t.Out.Write(text)
			return err
		}),
	}
}

// manualIndex finds the pages of the built-in manual.
type manualIndex struct {
	pages []string
	moved map[string]string
}

func readManualIndex() (manualIndex, error) {
	text, err := docs.Pages.ReadFile("moved.json")
	if err != nil {
		return manualIndex{}, fmt.Errorf("reading the table of moved pages: %w", err)
	}
	var index manualIndex
	if err := json.Unmarshal(text, &index.moved); err != nil {
		return manualIndex{}, fmt.Errorf("parsing the table of moved pages: %w", err)
	}
	top, _ := fs.Glob(docs.Pages, "*.md") // Glob fails only for an invalid pattern
	below, _ := fs.Glob(docs.Pages, "*/*.md")
	// A file at the former path of a page only points visitors of the repository to the new one.
	isPointer := func(page string) bool { return index.moved[page] != "" }
	index.pages = slices.DeleteFunc(append(top, below...), isPointer)
	return index, nil
}

// find returns the page that has a link's subject today.
func (index manualIndex) find(link string) (page string, found bool) {
	name, anchor, _ := strings.Cut(link, "#")
	if _, below, inDocs := strings.Cut(name, "docs/"); inDocs {
		name = below
	}
	name = strings.TrimLeft(name, "./")
	name = index.fullPath(strings.TrimSuffix(name, ".md") + ".md")

	current := cmp.Or(index.moved[name+"#"+anchor], index.moved[name], name)
	page, _, _ = strings.Cut(current, "#")
	return page, slices.Contains(index.pages, page)
}

// fullPath adds the folder that a relative link leaves out. It prefers a current page to a former one, and among those the last
// in the alphabet, so that "tutorial.md" is the webhook tutorial in every release.
func (index manualIndex) fullPath(name string) string {
	paths := append(slices.Sorted(maps.Keys(index.moved)), index.pages...)
	if slices.Contains(paths, name) {
		return name
	}
	for _, path := range slices.Backward(paths) {
		if strings.HasSuffix(path, "/"+name) {
			return path
		}
	}
	return name
}

// read returns the text of the page that a link names.
func (index manualIndex) read(link string) ([]byte, error) {
	page, found := index.find(link)
	if !found {
		return nil, cli.UsageErrorf("the manual has no page %q; list the pages with: syllecta manual", cli.Shorten(link))
	}
	return docs.Pages.ReadFile(page)
}
