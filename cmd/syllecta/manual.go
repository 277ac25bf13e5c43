package main

import (
	"io/fs"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/docs"
)

func newManual(t *cli.Terminal) *cobra.Command {
	pages, _ := fs.Glob(docs.Pages, "*.md") // Glob fails only for an invalid pattern
	below, _ := fs.Glob(docs.Pages, "*/*.md")
	pages = append(pages, below...)
	return &cobra.Command{
		Use:   "manual [PAGE]",
		Short: "Read the built-in manual",
		Long: `Print a page of the manual as Markdown. Without PAGE, list all pages. The manual is built into the
binary, so this works offline.

PAGE can be a path from a warning, a link from another page, or an alert's runbook_url.`,
		Example: `  syllecta manual
  syllecta manual emergencies/disk-full.md | less`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: pages,
		RunE: cli.Verb(func(_ *cobra.Command, args []string) (err error) {
			text := []byte(strings.Join(pages, "\n") + "\n")
			if len(args) > 0 {
				if text, err = readSection(pages, args[0]); err != nil {
					return err
				}
			}
			_, err = t.Out.Write(text)
			return err
		}),
	}
}

// movedSection matches the list item that a page keeps for a section that has moved: the section's anchors, and a link to its
// new place.
var movedSection = regexp.MustCompile(`(?m)^- ((?:<a id="[^"]+"></a>)+)\[[^\]]*\]\(([^)]+)\)`)

// readSection returns the page that has a link's subject today. That is the link's own page, unless its section has moved.
func readSection(pages []string, link string) ([]byte, error) {
	page, err := readPage(pages, link)
	if err != nil {
		return nil, err
	}
	_, anchor, _ := strings.Cut(link, "#")
	for _, item := range movedSection.FindAllStringSubmatch(string(page), -1) {
		anchors, newLink := item[1], item[2]
		if strings.Contains(anchors, `id="`+anchor+`"`) {
			return readPage(pages, newLink)
		}
	}
	return page, nil
}

// readPage returns the page that a link names. Links between pages are relative, so it compares only the ends of the paths.
func readPage(pages []string, link string) ([]byte, error) {
	name, _, _ := strings.Cut(link, "#")
	if _, below, found := strings.Cut(name, "docs/"); found {
		name = below
	}
	name = strings.TrimSuffix(strings.TrimLeft(name, "./"), ".md")
	for _, page := range pages {
		if strings.HasSuffix("/"+page, "/"+name+".md") {
			return docs.Pages.ReadFile(page)
		}
	}
	return nil, cli.UsageErrorf("the manual has no page %q; list the pages with: syllecta manual", cli.Shorten(link))
}
