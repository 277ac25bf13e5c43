package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// Release is a released commit.
type Release string

type releaseRow struct {
	version string
	commit  Release
	level   uint32
}

// releaseTable lists the releases, oldest first. All tests derive their lists of releases from it, and .ci/steps.sh takes the
// last commit in this file for the last release.
var releaseTable = []releaseRow{
	{"early 0.4", "581cd29ca86d4f0165448dc2d790a5a14b1909c5", 0}, // its levels had an earlier numbering
	{"late 0.4", "55f02ef8892d3ad15bdd34fb1d2a541cfbd8ae1b", 1},
	{"0.5.0", "50d1910c5bd946376bdac7974ebf38c703b52095", 5},
	{"0.6.0", "9b7e554d3d66e9aab0cab1293374367573b1ab19", 6},
	{"0.7.0", "1dc428589e0625126667f22376216ad11c25edf5", 7},
	{"0.8.0", "1e7d4f0dac2fd59042b426f1f72607cafc743d0c", 8},
	{"0.9.0", "4d10f1609233629d74e29804e36bd341905445c4", 9},
	{"0.10.0", "92dbb9ec9ac9421c28255d8192fe60a2d8291442", 10},
	{"0.11.0", "06fb93e52545223bc719ed643221f4f2c005881a", 11},
	{"0.12.0", "9fddcb62b6fa27a5c90e3cad30264496d23a2d88", 11},
	{"0.13.0", "93e1847470d10d84f0f3cc3d2ca315173c1028fa", 11},
	{"0.14.0", "0bd92eb93f42fd2bf8e6d9eef8cc5e76f4518799", 11},
	{"0.15.0", "d961cd3a028de8da139a9926d21061debba351cc", 11},
	{"0.16.0", "19b68f979525c6a9add65f1e2c3d072c720d4a52", 11},
	{"0.17.0", "37c56f164efa2ec362b0dbb916f9f55b07d1b411", 17},
}

// ReleasesFrom returns the release with this version and all later ones, oldest first. It panics if the version is unknown.
func ReleasesFrom(version string) []Release {
	first := slices.IndexFunc(releaseTable, func(row releaseRow) bool { return row.version == version })
	if first < 0 {
		panic("no release has the version " + version)
	}
	var releases []Release
	for _, row := range releaseTable[first:] {
		releases = append(releases, row.commit)
	}
	return releases
}

// ReleaseOf returns the release with this version. It panics if the version is unknown.
func ReleaseOf(version string) Release { return ReleasesFrom(version)[0] }

// LastRelease returns the newest release.
func LastRelease() Release { return releaseTable[len(releaseTable)-1].commit }

// Version returns the release's name in the manual, such as "0.9.0" or "late 0.4".
func (r Release) Version() string { return r.row().version }

// Level returns the release's highest feature level, or 0 if only a backup carries its data to today's nodes.
func (r Release) Level() uint32 { return r.row().level }

func (r Release) row() releaseRow {
	for _, row := range releaseTable {
		if row.commit == r {
			return row
		}
	}
	panic("no release has the commit " + string(r))
}

// ErrNoHistory means that git does not have the release's commit, because this source tree came as an archive or a shallow
// clone.
var ErrNoHistory = errors.New("this checkout lacks the commit: clone the repository, or run git fetch --unshallow")

func (r Release) String() string { return string(r[:7]) }

// Source unpacks the release from git, and returns its directory. The directory has a fixed path in the user's cache,
// because Go's build cache depends on the path. The caller's working directory must be a direct subdirectory of test/.
func (r Release) Source() (string, error) {
	if exec.Command("git", "cat-file", "-e", string(r)).Run() != nil {
		return "", fmt.Errorf("release %s: %w", r, ErrNoHistory)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "syllecta-releases", r.String())
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := r.unpack(dir); err != nil {
		return "", fmt.Errorf("unpacking release %s: %w", r, err)
	}
	return dir, nil
}

// unpack creates dir atomically, so that no other test sees a part of it.
func (r Release) unpack(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	partial, err := os.MkdirTemp(filepath.Dir(dir), "partial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(partial)
	archive, err := exec.Command("git", "-C", "../..", "archive", string(r)).Output()
	if err != nil {
		return fmt.Errorf("git archive: %w", err)
	}
	tar := exec.Command("tar", "-xf", "-", "-C", partial)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w\n%s", err, out)
	}
	if err := os.Rename(partial, dir); !errors.Is(err, os.ErrExist) { // another test may have been faster
		return err
	}
	return nil
}

// Build builds the release's binary into dir, and returns its path.
func (r Release) Build(dir string) (string, error) {
	source, err := r.Source()
	if err != nil {
		return "", err
	}
	return build(source, filepath.Join(dir, "syllecta-"+r.String()), "-buildvcs=false")
}
