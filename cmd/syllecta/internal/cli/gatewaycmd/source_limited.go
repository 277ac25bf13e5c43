package gatewaycmd

// The API omits parts of a source for an API key without webhooks:write. This file prints such sources, so that an omitted field does
// not appear as an empty one.

import (
	"context"
	"slices"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// sourceView says how much of a source the client sees.
type sourceView int

const (
	wholeView    sourceView = iota
	readerView              // webhooks:read: no hints of secrets, and shortened URLs
	listenerView            // only webhooks:listen: names, the format, and the key's own temporary destinations
)

// viewOf returns the client's view. It asks the cluster for the API key's scopes, unless a hint of a secret in the sources that the
// API has returned proves that nothing is omitted. If that request fails, the command prints what the API has returned.
func viewOf(ctx context.Context, f *cli.TenantFlags, c *client.Client, returned ...listedSource) sourceView {
	if key, _ := f.APIKey(); key == "" || slices.ContainsFunc(returned, hasHint) {
		return wholeView
	}
	who, err := c.Whoami(ctx)
	if err != nil || who.Key == nil {
		return wholeView
	}
	has := func(scope string) bool { return slices.Contains(who.Key.Scopes, scope) }
	switch {
	case has("webhooks:write"):
		return wholeView
	case has("webhooks:read"):
		return readerView
	case has("webhooks:listen"):
		return listenerView
	default:
		return wholeView
	}
}

func hasHint(x listedSource) bool {
	return slices.ContainsFunc(x.Secrets, func(s types.SourceSecret) bool { return s.Hint != "" })
}

// note explains what the output lacks. It returns "" if nothing is missing.
func (v sourceView) note() string {
	switch v {
	case readerView:
		return "without the scope webhooks:write, only the scheme and host of a URL are shown"
	case listenerView:
		return "an API key needs the scope webhooks:read to see settings and other destinations"
	default:
		return ""
	}
}

func (v sourceView) printSources(t *cli.Terminal, list []listedSource, allTenants bool) error {
	defer t.Note(v.note())
	if v != listenerView {
		return printSources(t, list, allTenants)
	}
	w := t.NewTable("ID", "SOURCE", "STATE", "DELIVERS")
	for i := range list {
		x := &list[i].Source
		w.AppendRow(cli.Row(x.ID, sourceTitle(x), sourceState(x), deliveredForm(x)))
	}
	return t.PrintTable(w)
}

func (v sourceView) printSource(f *cli.TenantFlags, x *types.Source) error {
	t := f.Term
	defer t.Note(v.note())
	switch v {
	case readerView:
		return printSourceWith(f, x, func(*types.SourceSecret) string { return "hidden" })
	case listenerView:
		w := t.NewTable("FIELD", "VALUE")
		basics := [][2]string{{"id", x.ID}, {"source", sourceTitle(x)}, {"state", sourceState(x)}, {"delivers", deliveredForm(x)}}
		for _, line := range slices.Concat(basics, timeLines(x)) {
			w.AppendRow(cli.Row(line[0], line[1]))
		}
		return printWithSigning(t, w, x)
	default:
		return printSource(f, x)
	}
}
