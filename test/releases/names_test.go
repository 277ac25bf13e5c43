package releases

import (
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

type names map[string]bool

// collect adds what the groups of a pattern match in text.
func (n names) collect(prefix, pattern, text string) names {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		for _, name := range match[1:] {
			if name != "" {
				n[prefix+name] = true
			}
		}
	}
	return n
}

// wantKept fails for each name that is gone. The samples show that the names were really found.
func wantKept(t *testing.T, was, now names, samples ...string) {
	t.Helper()
	for _, name := range samples {
		if !was[name] {
			t.Errorf("%q was not found in the release: has a pattern gone stale?", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if !now[name] {
			t.Errorf("%q is gone", name)
		}
	}
	t.Logf("compared %d names", len(was))
}

// commandLine reads commands, flags and environment names from the help. The keys of the settings file are the flags of server.
func commandLine(t *testing.T, binary string, command ...string) names {
	help := run(t, "", slices.Concat([]string{binary}, command, []string{"--help"})...)
	path := strings.Join(command, " ")
	found := names{path: true}
	found.collect(path+" ", `(?m)^  (?:(-\w), |    )(--[\w-]+)`, help)
	found.collect(path+" $", `\b((?:SYLLECTA|IDEMPOTENCY)_\w+)`, help)
	_, lists, _ := strings.Cut(help, "Usage:")
	for sub := range (names{}).collect("", `(?m)^  ([a-z][a-z-]*) +[A-Z][a-z]`, lists) {
		maps.Copy(found, commandLine(t, binary, append(slices.Clone(command), sub)...))
	}
	return found
}

func TestCommandsFlagsAndSettingsStay(t *testing.T) {
	t.Parallel()
	now := commandLine(t, today.binary(t))
	for _, release := range chosen(releases) {
		t.Run(release.name, func(t *testing.T) {
			wantKept(t, commandLine(t, release.binary(t)), now,
				"snapshot restore --yes", "audit verify --json", "server -h", "server --snapshot-threshold", "server $SYLLECTA_DATA_DIR")
		})
	}
}

// metricsInSource also finds the metrics that appear only after a fault. The upgrade and the migration compare what nodes serve.
func metricsInSource(t *testing.T, root string) names {
	found := names{}
	assert.Must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if path == filepath.Join(root, "test") {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			found.collect("", `"(syllecta_\w+)"`, read(t, path))
		}
		return err
	}))
	return found
}

func TestMetricsStay(t *testing.T) {
	t.Parallel()
	now := metricsInSource(t, today.source(t))
	for _, release := range releases {
		t.Run(release.name, func(t *testing.T) {
			wantKept(t, metricsInSource(t, release.source(t)), now,
				"syllecta_raft_leader", "syllecta_http_requests_total")
		})
	}
}
