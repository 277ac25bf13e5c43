package deploy

import (
	"os"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

func TestScrapeConfig(t *testing.T) {
	t.Parallel()
	testcluster.Need(t, "promtool")
	_, section, _ := strings.Cut(contentOf(t, "../../docs/KUBERNETES.md"), "\n## Prometheus\n")
	_, block, _ := strings.Cut(section, "```yaml\n")
	config, _, found := strings.Cut(block, "```")
	if !found {
		t.Fatal("there is no configuration")
	}
	file := t.TempDir() + "/prometheus.yml"
	check(t, os.WriteFile(file, []byte(config), 0o600))
	run(t, "promtool", "check", "config", "--syntax-only", file)
}
