package deploy

import (
	"os"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestScrapeConfig(t *testing.T) {
	t.Parallel()
	testcluster.Need(t, "promtool")
	config := mdtest.Read(t, "docs/tasks/kubernetes.md").Section("Prometheus").Code("yaml")
	file := t.TempDir() + "/prometheus.yml"
	assert.Must(t, os.WriteFile(file, []byte(config), 0o600))
	run(t, "promtool", "check", "config", "--syntax-only", file)
}
