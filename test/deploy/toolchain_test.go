package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestBuildSelectsAPatchedGo runs build.sh with the stand-in for Go in testdata, which says what would have compiled the binary.
func TestBuildSelectsAPatchedGo(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("../../" + buildScript)
	assert.Must(t, err)
	pinned := string(regexp.MustCompile(`(?m)^newest_go=(\S+)`).FindSubmatch(script)[1])
	minor := pinned[:strings.LastIndex(pinned, ".")]
	standIn, err := filepath.Abs("testdata/toolchain")
	assert.Must(t, err)

	for _, c := range []struct {
		name, installed, setting string
		offline                  bool
		want, warning            string
	}{
		{name: "an earlier minor version", installed: "go1.26.8", setting: "auto", want: pinned},
		{name: "an earlier patch", installed: minor + ".0", setting: "auto", want: pinned},
		{name: "a release candidate", installed: minor + "rc1", setting: "auto", want: pinned},
		{name: "the pinned version", installed: pinned, setting: "local", want: pinned},
		{name: "a later patch", installed: minor + ".100", setting: "auto", want: minor + ".100"},
		{name: "a later minor version", installed: "go1.99.0", setting: "local", want: pinned},
		{name: "no downloads", installed: "go1.26.8", setting: "local", want: "go1.26.8", warning: "GOTOOLCHAIN is local"},
		{name: "the user's choice", installed: "go1.26.8", setting: "go1.26.9", want: "go1.26.9", warning: "GOTOOLCHAIN is go1.26.9"},
		{name: "no network", installed: "go1.26.8", setting: "auto", offline: true, want: "go1.26.8", warning: "cannot fetch"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command("../../" + buildScript)
			cmd.Env = append(os.Environ(), "PATH="+standIn+":"+os.Getenv("PATH"), "OUT="+t.TempDir(), "ONLY=image",
				"INSTALLED_GO="+c.installed, "GOTOOLCHAIN="+c.setting, "OFFLINE=")
			if c.offline {
				cmd.Env = append(cmd.Env, "OFFLINE=1")
			}
			bytes, _ := cmd.CombinedOutput() // the stand-in ends the build
			out := string(bytes)
			if !strings.Contains(out, "compiled with "+c.want+"\n") {
				t.Errorf("want a build with %s, got:\n%s", c.want, out)
			}
			if warned := strings.Contains(out, "warning:"); warned != (c.warning != "") {
				t.Errorf("warned: %v, want %v:\n%s", warned, !warned, out)
			}
			if !strings.Contains(out, c.warning) {
				t.Errorf("the warning lacks %q:\n%s", c.warning, out)
			}
		})
	}
}
