package repository

import (
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// TestBuildWithTooNewGoNamesTheRemedy imitates the next version of Go by its build tag.
func TestBuildWithTooNewGoNamesTheRemedy(t *testing.T) {
	t.Parallel()
	script := readFile(t, "../../cmd/syllecta/packaging/build.sh")
	newest := regexp.MustCompile(`(?m)^newest_go=(go1\.(\d+)\.\d+)`).FindSubmatch(script)
	if newest == nil {
		t.Fatal("build.sh lacks newest_go")
	}
	minor, err := strconv.Atoi(string(newest[2]))
	if err != nil {
		t.Fatal(err)
	}
	build := func(pkg string) ([]byte, error) {
		return exec.CommandContext(t.Context(), "go", "build", fmt.Sprintf("-tags=go1.%d", minor+1), "../../"+pkg).CombinedOutput()
	}

	remedy := "export GOTOOLCHAIN=" + string(newest[1])
	for _, usesPebble := range []string{"cluster/internal/rowstore", "test/internal/filesearch"} {
		if out, _ := build(usesPebble); !strings.Contains(string(out), remedy) {
			t.Errorf("building %s printed\n%s\nwant the advice %q from internal/goversion", usesPebble, out, remedy)
		}
	}
	if out, err := build("api/client/..."); err != nil {
		t.Errorf("building the Go client: got %v, want success:\n%s", err, out)
	}
}
