package main

import (
	"io/fs"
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
		Short: "Print a page of the manual, or list the pages",
		Long: "Print a page of the manual as Markdown, or list the pages. The binary contains them, so this works offline.\n\n" +
			"PAGE is a path from a warning, a link from another page, or the runbook_url of an alert.",
		Example: `  syllecta manual
  syllecta manual emergencies/disk-full.md | less`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: pages,
		RunE: cli.Verb(func(_ *cobra.Command, args []string) (err error) {
			text := []byte(strings.Join(pages, "\n") + "\n")
			if len(args) > 0 {
				if text, err = readPage(pages, args[0]); err != nil {
					return err
				}
			}
			_, err = t.Out.Write(text)
			return err
		}),
	}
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
	return nil, cli.UsageErrorf("this binary has no page %q; list its pages with: syllecta manual", cli.Shorten(link))
}
