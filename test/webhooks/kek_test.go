package webhooks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const eventsBeforeRotation = 5

// kekCluster is a cluster whose nodes share one key file. It has queued events for a destination that is down.
type kekCluster struct {
	*harness.Cluster
	file        string
	destination *harness.Receiver
}

func newKEKCluster(t *testing.T, nodes int, args ...string) kekCluster {
	t.Helper()
	c := kekCluster{file: harness.WriteKEK(t), destination: harness.NewReceiver(t)}
	c.destination.Down.Store(true)
	args = append(args, "--kek-file="+c.file, "--callback-allow-cidr=127.0.0.1/32")
	c.Cluster = harness.NewCluster(t, nodes, args...)
	c.NewTenant("acme", 0)
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": c.destination.URL, "secrets": []string{harness.WebhookSecret},
		"retryDelaysSeconds": slices.Repeat([]int{10}, 10),
	}, new(json.RawMessage))
	for i := range eventsBeforeRotation {
		sendWebhook(c.Cluster, fmt.Sprint("event-", i), `{"ok":true}`)
	}
	return c
}

// run runs a command in the directory of the key file, and returns its output. The command must succeed.
func (c kekCluster) run(t *testing.T, n *harness.Node, command string) string {
	t.Helper()
	cmd, output := harness.AdminVerb(t.Context(), n, strings.Fields(command)...)
	cmd.Dir = filepath.Dir(c.file)
	if err := cmd.Run(); err != nil {
		t.Fatalf("syllecta %s: %v\n%s", command, err, output)
	}
	return output.String()
}

// firstKey returns the id and the line of the first key in a file.
func firstKey(t *testing.T, file string) (id, line string) {
	t.Helper()
	line, _, _ = strings.Cut(string(harness.ReadFile(t, file)), "\n")
	id, _, _ = strings.Cut(line, ":")
	return id, line
}

func (c kekCluster) writeKeys(t *testing.T, lines ...string) {
	t.Helper()
	assert.Must(t, os.WriteFile(c.file, []byte(strings.Join(lines, "\n")), 0o600))
}

// TestKEKRotationAsInTheHelp runs the last two examples of `syllecta kek --help` without a pause, and then drops the old keys.
func TestKEKRotationAsInTheHelp(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	help := harness.RunBinary(t, "kek", "--help")
	examples := regexp.MustCompile(`(?m)^ +syllecta (kek (?:generate|rewrap)[^#\n]*)`).FindAllStringSubmatch(help, -1)
	assert.MustEqual(t, "examples in the help", len(examples), 3)
	addKey := examples[1][1]
	rewrap := examples[2][1]

	for _, followers := range []string{"redirect", "forward"} {
		t.Run(followers, func(t *testing.T) {
			t.Parallel()
			c := newKEKCluster(t, 3, "--followers="+followers)
			for _, n := range c.Nodes {
				c.run(t, n, addKey)
				output := c.run(t, n, rewrap)
				id, _ := firstKey(t, c.file)
				assert.Contains(t, "the rewrap through "+n.Name, output, "re-encrypted with "+id)
			}
			id, line := firstKey(t, c.file)
			assert.Contains(t, "a repeated rewrap", c.run(t, c.Leader(), rewrap), "0 data keys re-encrypted with "+id)

			c.KillAll() // so that no node still has an old key in memory
			c.writeKeys(t, line)
			c.destination.Down.Store(false)
			c.RestartAll()
			testcluster.Eventually(t, "the queued events are delivered", func() bool {
				events, _ := c.destination.Delivered()
				return events == eventsBeforeRotation
			})
		})
	}
}

func TestRewrapNoticesAChangeThatKeepsSizeAndTime(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newKEKCluster(t, 1)
	_, oldLine := firstKey(t, c.file)
	_, newLine := firstKey(t, harness.WriteKEK(t))
	lines := []string{oldLine, newLine}
	c.writeKeys(t, lines...)
	modified := assert.MustGet(os.Stat(c.file)).ModTime()

	for range 3 {
		slices.Reverse(lines)
		c.writeKeys(t, lines...)
		assert.Must(t, os.Chtimes(c.file, modified, modified))
		var result types.RewrappedKeys
		c.Admin(http.MethodPost, "/v1/admin/kek/rewrap", nil, &result)
		id, _ := firstKey(t, c.file)
		assert.Equal(t, "the key of the rewrap", result.KEK, id)
	}
}

func TestRewrapReportsAnUnusableKeyFile(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, damage := range map[string]func(path string) error{
		"half-written":       func(path string) error { return os.Truncate(path, 30) },
		"readable by others": func(path string) error { return os.Chmod(path, 0o644) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newKEKCluster(t, 1)
			_, oldLine := firstKey(t, c.file)
			assert.Must(t, damage(c.file))
			output, err := harness.Command(t.Context(), c.Leader(), "kek", "rewrap")
			assert.ErrorContains(t, err, "exit status")
			assert.Contains(t, "the error", output, "node1 cannot load its --kek-file", c.file, "nothing was changed")
			sendWebhook(c.Cluster, "the-old-key-stays-in-use", `{"ok":true}`)

			id, newLine := firstKey(t, harness.WriteKEK(t))
			assert.Must(t, os.RemoveAll(c.file))
			c.writeKeys(t, newLine, oldLine)
			assert.Contains(t, "the rewrap after the repair", c.run(t, c.Leader(), "kek rewrap"), "1 data key re-encrypted with "+id)
		})
	}
}

func TestRewrapWithoutAKeyFileUsesTheLoadedKeys(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newKEKCluster(t, 1)
	id, _ := firstKey(t, c.file)
	assert.Must(t, os.Remove(c.file))
	assert.Contains(t, "the output", c.run(t, c.Leader(), "kek rewrap"), "0 data keys re-encrypted with "+id)
}

// TestForwardedRewrapReportsTheLeadersError: the follower must outlast the leader's whole wait for a valid file.
func TestForwardedRewrapReportsTheLeadersError(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newKEKCluster(t, 3, "--followers=forward")
	assert.Must(t, os.Truncate(c.file, 30))
	output, err := harness.Command(t.Context(), c.Followers()[0], "kek", "rewrap")
	assert.ErrorContains(t, err, "exit status")
	assert.Contains(t, "the error", output, "cannot load its --kek-file")
}

// TestRestoreSeesAKeyThatWasJustAdded: a restore must not warn about a key that the operator has just put into the file.
func TestRestoreSeesAKeyThatWasJustAdded(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	lost := newKEKCluster(t, 1)
	backup := filepath.Join(t.TempDir(), "backup")
	harness.MustCommand(t, lost.Leader(), "snapshot", "save", backup)
	lost.KillAll()
	_, line := firstKey(t, lost.file)

	c := newKEKCluster(t, 1)
	c.writeKeys(t, line)
	output, err := harness.Command(t.Context(), c.Leader(), "snapshot", "restore", backup, "--yes", "--other-cluster")
	assert.Must(t, err)
	assert.Lacks(t, "the output of the restore", output, "needs the key-encryption key")
}
