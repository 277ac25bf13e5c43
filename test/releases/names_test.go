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
	"github.com/syllecta/syllecta/test/testcluster"
)

// matches returns what the groups of a pattern match in text.
func matches(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1:]...)
	}
	return slices.DeleteFunc(found, func(group string) bool { return group == "" })
}

// commandLine reads commands, flags and environment names from the help. The keys of the settings file are the flags of server.
func commandLine(t *testing.T, binary string, command ...string) names {
	help := run(t, "", slices.Concat([]string{binary}, command, []string{"--help"})...)
	path := strings.Join(command, " ")
	found := names{"syllecta " + path: path}
	flags := matches(`(?m)^  (?:(-\w), |    )(--[\w-]+)`, help)
	variables := matches(`\b((?:SYLLECTA|IDEMPOTENCY)_\w+)`, help)
	for _, name := range slices.Concat(flags, variables) {
		found["syllecta "+path+" "+name] = name
	}
	_, lists, _ := strings.Cut(help, "Usage:")
	for _, sub := range matches(`(?m)^  ([a-z][a-z-]*) +[A-Z][a-z]`, lists) {
		maps.Copy(found, commandLine(t, binary, append(slices.Clone(command), sub)...))
	}
	return found
}

func TestCommandsFlagsAndSettingsStay(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	was := commandLine(t, last.binary(t))
	wantFound(t, was, "snapshot restore", "--yes", "-h", "--snapshot-threshold", "SYLLECTA_DATA_DIR")
	removed := was.without(commandLine(t, today.binary(t)))

	// The name of a removed command stands for its flags, too.
	for _, command := range slices.Collect(maps.Values(removed)) {
		maps.DeleteFunc(removed, func(part, _ string) bool { return strings.HasPrefix(part, "syllecta "+command+" ") })
	}
	wantAnnounced(t, removed)
}

// metricsOf searches the source, because a node serves some metrics only after a fault. The reference adds the type of each metric.
func metricsOf(t *testing.T, v version) names {
	root := v.source(t)
	found := names{}
	assert.Must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if path == filepath.Join(root, "test") {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			for _, name := range matches(`"(syllecta_\w+)"`, read(t, path)) {
				found["the metric "+name] = name
			}
		}
		return err
	}))
	row := regexp.MustCompile("(?m)^\\| `(syllecta_\\w+)` \\| (\\w+) \\|")
	for _, match := range row.FindAllStringSubmatch(read(t, root+"/docs/reference/metrics.md"), -1) {
		found["the "+match[2]+" "+match[1]] = match[1]
	}
	return found
}

func TestMetricsStay(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	was := metricsOf(t, last)
	assert.Equal(t, "a metric in the source", was["the metric syllecta_raft_leader"], "syllecta_raft_leader")
	assert.Equal(t, "a metric in the reference", was["the gauge syllecta_raft_leader"], "syllecta_raft_leader")
	wantAnnounced(t, was.without(metricsOf(t, today)))
}
