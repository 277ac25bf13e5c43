//go:build !machines

package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

var printedCurl = regexp.MustCompile(`curl -(?:.*\\\n)*[^<\n]*`)

// TestPrintedCommandsAtFollower runs the curl commands that dev and the Backoffice offer to a new user.
func TestPrintedCommandsAtFollower(t *testing.T) {
	testcluster.Long(t)
	testcluster.Need(t, "bash", "curl")
	t.Parallel()
	l := startLesson(t)
	runAll := func(text string, responses ...string) {
		t.Helper()
		commands := printedCurl.FindAllString(text, -1)
		if len(commands) != len(responses) {
			t.Fatalf("found the commands %q, want %d", commands, len(responses))
		}
		for i, command := range commands {
			printed := l.run(strings.ReplaceAll(command, l.api, l.follower)+"\n", "…")
			if !strings.Contains(printed, responses[i]) {
				t.Fatalf("%s\nprinted %s, want %s", command, printed, responses[i])
			}
		}
	}

	b := l.signIn("Claim a key")
	runAll(b.page, `"locked":true`, `"ok":true`)
	runAll(l.dev, `"locked":true`, `"ok":true`)
	b.click("Records", "Completed")
	b.click("Completed", "order-3001")
	b.click("order-3001", "Copy as curl")
	runAll(b.page, `"state":"completed"`)
}
