package repository

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// releaseWithCommit matches a row of a table that begins with a release, which may be a link, and its commit.
var releaseWithCommit = regexp.MustCompile("(?m)^\\| \\[?([^|\\]]+)(?:\\]\\([^)]*\\))? \\| `([0-9a-f]{7,40})` \\|")

// TestManualGivesEachReleasesCommit compares the manual's tables with test/testcluster/release.go. Releases have no tags, so an
// operator who rolls back builds the commit that the manual gives.
func TestManualGivesEachReleasesCommit(t *testing.T) {
	t.Parallel()
	const digits = 8
	listed := map[string][]string{}
	for _, page := range []string{"docs/UPGRADING.md", "docs/tasks/upgrade-older.md"} {
		for _, row := range releaseWithCommit.FindAllStringSubmatch(string(readFile(t, "../../"+page)), -1) {
			version := strings.ToLower(row[1])
			listed[version] = append(listed[version], row[2])
		}
	}

	for _, release := range testcluster.ReleasesFrom("early 0.4") {
		commits := strings.Join(listed[release.Version()], " and ")
		assert.Equal(t, "the manual's commit of "+release.Version(), commits, string(release)[:digits])
		delete(listed, release.Version())
	}
	for version := range listed {
		t.Errorf("the manual gives a commit for %s, which test/testcluster/release.go does not list", version)
	}
}
