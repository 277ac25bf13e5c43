//go:build !machines

package manual

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestREADMEInEachShell calls the HTTP API, and then starts, adds and removes nodes. It does so while dev runs, in the shell
// that has the variables of dev. Only the ports differ from the page.
func TestREADMEInEachShell(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, shell := range []string{"bash", "zsh"} {
		t.Run(shell, func(t *testing.T) {
			testcluster.Need(t, shell, "curl")
			readme := mdtest.Read(t, "README.md")
			l := startLessonIn(t, shell)
			assert.Contains(t, "dev's failover, which is slower than the README's", l.dev, "longer timeouts than a server")
			l.follow(readme.Before("Idempotency keys"))

			bin := t.TempDir()
			assert.Must(t, os.Symlink(harness.Binary(), filepath.Join(bin, "syllecta")))
			l.run(fmt.Sprintf("export PATH=%q:$PATH TMPDIR=%q\n", bin, t.TempDir()), "")
			ports := ownPortsForREADME(t)
			steps := readme.Section("Start, add and remove nodes").Blocks("bash")
			l.run(ports.Replace(steps[0].Code), "…")
			l.run("syllecta cluster status | grep -c ' yes '\n", "3") // the column VOTE
			for _, step := range steps[1:] {
				l.run(ports.Replace(step.Code), cmp.Or(step.Output, "…"))
			}
			l.run(`api $SYLLECTA_SERVER/v1/record -d '{"scope":"orders","key":"order-1001"}'`+"\n", `{"cached":false,"locked":true,…}`)
			stop := l.find(readme.Text, "`(kill [^`]+)`")
			l.run(stop+"\nwait\n", "") // returns only if no node is left
			l.run("sleep() { :; }\nawait_voters 3 2>/dev/null || echo failed\n", "gave up…\nfailed")
		})
	}
}

// ownPortsForREADME replaces all but the last digit of each port. That digit is the number of the node.
func ownPortsForREADME(t *testing.T) *strings.Replacer {
	base := testcluster.FreeBlock(t)
	assert.Equal(t, "the last digit of the first free port", base%10, 0)
	prefix := func(offset int) string { return fmt.Sprint(":", (base+offset)/10) }
	return strings.NewReplacer(":401", prefix(0), ":411", prefix(100), ":421", prefix(200))
}

// At its prompt, zsh passes a comment to the command as arguments.
func TestREADMECommandsHaveNoComments(t *testing.T) {
	t.Parallel()
	comment := regexp.MustCompile(`(^|\s)#.*`)
	for _, block := range mdtest.Read(t, "README.md").Blocks("bash", "sh") {
		assert.Equal(t, "the comment in "+block.Code, comment.FindString(block.Code), "")
	}
}
