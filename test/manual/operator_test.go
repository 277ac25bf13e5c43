//go:build !machines

package manual

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// operatorShell runs commands as the admin of a node that has a past: more than a page of audit entries, and pastItems
// events of the tenant shop. The events are queued for the destination billing, whose service is down.
type operatorShell struct {
	t       *testing.T
	dir     string
	cluster *harness.Cluster
	node    *harness.Node
	billing *harness.Receiver
}

func newOperatorShell(t *testing.T) *operatorShell {
	t.Helper()
	testcluster.Need(t, "bash")
	t.Parallel()
	kek := harness.WriteKEK(t)
	c := harness.NewCluster(t, 1, "--kek-file="+kek, "--callback-allow-cidr=127.0.0.1/32")
	o := &operatorShell{t: t, dir: t.TempDir(), cluster: c, node: c.Leader(), billing: harness.NewReceiver(t)}
	o.billing.Down.Store(true)
	c.NewTenant("shop", 0)
	o.sh(`cp -p ` + kek + ` kek
		echo the-provider-token | syllecta source create generic --tenant shop --secret-file - --options '{"token":{"header":"X-Token"}}'
		syllecta source destination add generic billing --tenant shop --callback-url ` + o.billing.URL)
	o.growAuditLog()
	o.sendEvents("past")
	return o
}

func (o *operatorShell) growAuditLog() {
	o.t.Helper()
	for i := range pastItems {
		o.cluster.Admin(http.MethodPatch, "/v1/admin/tenants/shop", map[string]string{"name": fmt.Sprint("Shop ", i)}, new(json.RawMessage))
	}
}

// sendEvents sends pastItems events of the type order.KIND, which all mention Ann.
func (o *operatorShell) sendEvents(kind string) {
	o.t.Helper()
	provider := harness.NewClient(o.node.URL(), "")
	for i := range pastItems {
		body := fmt.Appendf(nil, `{"id":"%s-%d","type":"order.%[1]s","data":{"email":"ann@example.com"}}`, kind, i)
		response := harness.UntilTold(func() harness.Answer {
			return provider.Call(http.MethodPost, "/v1/t/shop/webhooks/generic", body, "X-Token", "the-provider-token")
		})
		assert.MustEqual(o.t, "the outcome of a webhook", response.Outcome, harness.OK)
	}
}

func (o *operatorShell) try(commands string) (string, error) {
	shell := exec.CommandContext(o.t.Context(), "bash", "-c", commands)
	shell.Dir = o.dir
	shell.Env = append(os.Environ(), "PATH="+filepath.Dir(harness.Binary())+":"+os.Getenv("PATH"),
		"SYLLECTA_SERVER="+o.node.URL(), "SYLLECTA_ADMIN_TOKEN="+harness.AdminToken)
	output, err := shell.CombinedOutput()
	return string(output), err
}

// paste runs a whole block as a terminal does, which continues after an error. It returns the output.
func (o *operatorShell) paste(block string) string {
	o.t.Helper()
	output, err := o.try(block)
	o.t.Logf("%s\n%.2000s\nerror: %v", block, output, err)
	return output
}

// sh runs the test's own commands, which must all succeed.
func (o *operatorShell) sh(commands string) string {
	o.t.Helper()
	output, err := o.try("set -eo pipefail\n" + commands)
	if err != nil {
		o.t.Fatalf("%s\n%v; the output is\n%s", commands, err, output)
	}
	return output
}

// find returns the first match of a pattern, which must exist.
func (o *operatorShell) find(pattern, text string) string {
	o.t.Helper()
	assert.MustMatch(o.t, text, pattern)
	return regexp.MustCompile(pattern).FindString(text)
}

// putIn replaces an example in a block, as the reader does with a value of their own.
func (o *operatorShell) putIn(block, example, value string) string {
	o.t.Helper()
	assert.MustMatch(o.t, block, regexp.QuoteMeta(example))
	return strings.ReplaceAll(block, example, value)
}
