package repository

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

type moduleVersion struct{ Path, Version string }

// reviewedLibraries are the libraries whose defects and internals our code depends on, with the versions that it was checked
// against. Change a version only as a step of the checklist.
var reviewedLibraries = []moduleVersion{
	{"github.com/hashicorp/raft", "v1.8.0"},
	{"github.com/cockroachdb/pebble/v2", "v2.1.7"},
}

const libraryChecklist = "A new version of raft or Pebble"

func TestRaftAndPebbleHaveTheReviewedVersions(t *testing.T) {
	t.Parallel()
	goMod := string(readFile(t, "../../go.mod"))
	for _, library := range reviewedLibraries {
		if change := changeOfLibrary(t, goMod, library); change != "" {
			t.Errorf("go.mod %s, but our workarounds are for %s. Follow the checklist %q in .github/CONTRIBUTING.md.",
				change, library.Version, libraryChecklist)
		}
	}
}

func TestChecklistForLibrariesExists(t *testing.T) {
	t.Parallel()
	if !strings.Contains(string(readFile(t, "../../.github/CONTRIBUTING.md")), "**"+libraryChecklist+"**") {
		t.Errorf("CONTRIBUTING.md has no checklist %q", libraryChecklist)
	}
}

// changeOfLibrary describes how the text of a go.mod departs from a version of a library. It returns "" if it does not.
func changeOfLibrary(t *testing.T, goMod string, library moduleVersion) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "go.mod")
	assert.Must(t, os.WriteFile(path, []byte(goMod), 0o600))
	cmd := exec.CommandContext(t.Context(), "go", "mod", "edit", "-json", path)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	assert.Must(t, err)
	var parsed struct {
		Require []moduleVersion
		Replace []struct{ Old moduleVersion }
	}
	assert.Must(t, json.Unmarshal(out, &parsed))

	for _, replacement := range parsed.Replace {
		if replacement.Old.Path == library.Path {
			return "replaces " + library.Path
		}
	}
	for _, required := range parsed.Require {
		if required.Path == library.Path && required.Version != library.Version {
			return fmt.Sprintf("requires %s %s", required.Path, required.Version)
		}
	}
	if !slices.Contains(parsed.Require, library) {
		return "no longer requires " + library.Path
	}
	return ""
}

func TestChangesOfALibraryAreFound(t *testing.T) {
	t.Parallel()
	library := moduleVersion{"example.com/log", "v1.0.0"}
	const unchanged = "require example.com/log v1.0.0\n"
	for name, c := range map[string]struct{ goMod, want string }{
		"same version":        {unchanged, ""},
		"another library":     {unchanged + "require example.com/log-wal v1.1.0\nreplace example.com/log-wal => ../wal", ""},
		"new version":         {"require example.com/log v1.0.1", "requires example.com/log v1.0.1"},
		"new major version":   {"require example.com/log/v2 v2.0.0", "no longer requires example.com/log"},
		"replaced by a fork":  {unchanged + "replace example.com/log => example.com/fork v1.0.0", "replaces example.com/log"},
		"replaced in a block": {unchanged + "replace (\n\texample.com/log v1.0.0 => ../log\n)", "replaces example.com/log"},
	} {
		assert.Equal(t, name, changeOfLibrary(t, c.goMod+"\n", library), c.want)
	}
}
