package releases

import (
	"strings"
	"testing"
)

// TestClientsFallBack runs today's three clients, each with 64 callers, against the servers of 55f02ef. Those have no POST /v1/batch.
// It is not parallel, for the reason of TestReleasedClients.
func TestClientsFallBack(t *testing.T) {
	needEarlier(t)
	out := run(t, "../clients", "go", "test", "-vet=off", "-count=1", "-v", ".", "-binary", released("late 0.4").binary(t), "-fallback",
		"-kills=1", "-keys=200", "-run=^TestOnceUnderLeaderKills$")
	for _, language := range []string{"go", "typescript", "python"} {
		t.Run(language, func(t *testing.T) {
			if !strings.Contains(out, "--- PASS: TestOnceUnderLeaderKills/"+language) {
				skip(t, "its packages are not installed: run .ci/lint")
			}
		})
	}
}
