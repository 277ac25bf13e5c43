package releases

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// names are the parts of an interface. Each key describes one part, such as "snapshot restore --yes". Its value is the name by
// which the changelog announces the part's removal, such as "--yes".
type names map[string]string

// without returns the parts that are missing from now.
func (n names) without(now names) names {
	gone := maps.Clone(n)
	for part := range now {
		delete(gone, part)
	}
	return gone
}

// unannounced returns the removed parts whose names the changelog lacks above the section of the last release. A name counts only
// as a whole, and in backticks.
func unannounced(removed names, changelog string) (parts []string) {
	newest, _, _ := strings.Cut(changelog, "\n## "+last.name+"\n")
	code := strings.Join(regexp.MustCompile("`[^`\n]+`").FindAllString(newest, -1), "")
	for part, name := range removed {
		whole := regexp.MustCompile(`[^\w/-]` + regexp.QuoteMeta(name) + `[^\w/-]`)
		if !whole.MatchString(code) {
			parts = append(parts, part)
		}
	}
	slices.Sort(parts)
	return parts
}

// wantAnnounced fails for each removal that the newest section of the changelog does not name.
func wantAnnounced(t *testing.T, removed names) {
	t.Helper()
	changelog := read(t, today.source(t)+"/docs/CHANGELOG.md")
	if !strings.Contains(changelog, "\n## "+last.name+"\n") {
		t.Fatalf("the changelog has no section %s", last.name)
	}
	for _, part := range unannounced(removed, changelog) {
		t.Errorf("%s: keep it as in %s, or name `%s` with its upgrade step in the newest section of docs/CHANGELOG.md",
			part, last.name, removed[part])
	}
	t.Logf("removed since %s: %q", last.name, slices.Sorted(maps.Keys(removed)))
}

// wantFound checks that a search has found some names that it must find, so that a stale pattern cannot hide a removal.
func wantFound(t *testing.T, found names, samples ...string) {
	t.Helper()
	all := slices.Collect(maps.Values(found))
	for _, name := range samples {
		if !slices.Contains(all, name) {
			t.Errorf("the search has missed %q among %d names", name, len(all))
		}
	}
}

func TestOnlyTheNewestSectionAnnouncesARemoval(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		removed, newest, older string
		passes                 bool
	}{
		"a flag":                    {removed: "--yes", newest: "`--yes` is removed.", passes: true},
		"a flag with its command":   {removed: "--yes", newest: "`recover --yes` is removed.", passes: true},
		"a route with its method":   {removed: "/v1/record", newest: "`PUT /v1/record` is removed.", passes: true},
		"a method with its type":    {removed: "Renew", newest: "`Lock.Renew` is removed.", passes: true},
		"no mention":                {removed: "--yes", newest: "`--json` is removed."},
		"an older section":          {removed: "--yes", older: "`--yes` is new."},
		"the start of a flag":       {removed: "--node", newest: "`--node-id` is removed."},
		"the start of a route":      {removed: "/v1/record", newest: "`/v1/record/renew` is removed."},
		"the start of a metric":     {removed: "syllecta_raft", newest: "`syllecta_raft_leader` is removed."},
		"an ordinary word in prose": {removed: "recover", newest: "`doctor` helps you recover from `no_leader`."},
	} {
		t.Run(name, func(t *testing.T) {
			changelog := "# Changelog\n\n## Next\n\n" + c.newest + "\n\n## " + last.name + "\n\n" + c.older + "\n"
			was := names{"the kept part": "kept", "the planted part": c.removed}
			now := names{"the kept part": "kept", "a new part": "new"}
			want := "the planted part"
			if c.passes {
				want = ""
			}
			assert.Equal(t, "unannounced removals", strings.Join(unannounced(was.without(now), changelog), ", "), want)
		})
	}
}
