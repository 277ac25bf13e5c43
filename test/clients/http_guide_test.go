package clients

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

const httpGuide = "docs/idempotency/http-api.md"

// inHTTPGuide returns the first group of the pattern's match.
func inHTTPGuide(t *testing.T, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(mdtest.Read(t, httpGuide).Text)
	if match == nil {
		t.Fatalf("%s has nothing like %s", httpGuide, pattern)
	}
	return match[1]
}

// followerOf returns the URL of a node that does not lead.
func followerOf(t *testing.T, c *testcluster.Cluster) string {
	t.Helper()
	leader, _, err := c.Leader()
	assert.Must(t, err)
	servers := strings.Split(c.Servers, ",")
	return servers[(leader+1)%len(servers)]
}

// readerAtFollower returns a reader who knows only a follower, and the API key of a new tenant.
func readerAtFollower(t *testing.T, c *testcluster.Cluster) *reader {
	_, _, apiKey, err := c.NewTenant(t.Context(), types.NewTenant{})
	assert.Must(t, err)
	env := append(os.Environ(), "no_proxy=127.0.0.1", "SYLLECTA_SERVER="+followerOf(t, c), "SYLLECTA_API_KEY="+apiKey)
	return &reader{dir: t.TempDir(), env: env}
}

// TestHTTPGuideAtFollower runs the guide's commands in one shell: the four steps, and then those of "Run work at most once".
func TestHTTPGuideAtFollower(t *testing.T) {
	testcluster.Need(t, "bash", "curl", "jq", "openssl")
	t.Parallel()
	steps := mdtest.Read(t, httpGuide).Blocks("bash")
	assert.Equal(t, "blocks of commands", len(steps), 7)
	var commands, want string
	for _, step := range steps {
		commands += step.Code
		want += step.Output
	}
	if got := readerAtFollower(t, &cluster).run(t, commands); got != want {
		t.Errorf("the steps printed:\n%swant:\n%s", got, want)
	}
}

// TestClaimSamplesAtFollower sends a sample of /docs to a real follower. TestSamples in package api sends all of them to an imitation.
func TestClaimSamplesAtFollower(t *testing.T) {
	testcluster.Need(t, "bash", "curl", "node", python.runtime)
	t.Parallel()
	var document struct {
		Paths map[string]map[string]struct {
			Samples []struct{ Lang, Source string } `json:"x-codeSamples"`
		}
	}
	assert.Must(t, json.Unmarshal([]byte(printed("../../api/openapi.json")), &document))
	sources := map[string]string{}
	for _, sample := range document.Paths["/v1/record"]["post"].Samples {
		sources[sample.Lang] = sample.Source
	}
	for lang, run := range map[string]struct{ command, program string }{
		"Shell":      {"bash -c", "SERVER=%q SYLLECTA_API_KEY=%q\n%s"},
		"TypeScript": {"node --input-type=module -e", "const server = %q, apiKey = %q\n%s"},
		"Python":     {python.runtime + " -c", "server = %q\napi_key = %q\n%s"},
	} {
		t.Run(lang, func(t *testing.T) {
			tn := newTenant(t)
			program := fmt.Sprintf(run.program, followerOf(t, &cluster), tn.apiKey, sources[lang])
			out, err := tn.command(t, append(strings.Fields(run.command), program)...).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			locks, err := tn.Locks(t.Context(), types.LockQuery{State: "locked"})
			assert.Must(t, err)
			if len(locks.Records) != 1 {
				t.Errorf("the sample took %d locks, want 1: %s", len(locks.Records), out)
			}
		})
	}
}
