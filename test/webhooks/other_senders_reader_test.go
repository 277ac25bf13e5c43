package webhooks

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/internal/senders"
	"github.com/syllecta/syllecta/test/testcluster"
)

const sendersPage = "docs/webhooks/other-senders.md"

// guideReader follows the page "Connect another sender". It has a node with a tenant, a service that receives the
// deliveries, and a directory for the files that the page's commands use.
type guideReader struct {
	cluster  *harness.Cluster
	follower *harness.Node
	service  *httptest.Server
	dir      string
	// tenant takes the place of the page's tenant, shop.
	tenant string

	mu        sync.Mutex
	delivered map[string][]envelope // by the source's name
}

// envelope is a normalized delivery.
type envelope struct {
	ID      string          `json:"id"`
	Type    string          `json:"providerRawType"`
	Source  string          `json:"source"`
	EventID string          `json:"eventId"`
	Payload json.RawMessage `json:"payload"`
	// text is the whole body.
	text string
}

func newGuideReader(t *testing.T) *guideReader {
	testcluster.Need(t, "bash", "curl", "openssl")
	g := &guideReader{dir: t.TempDir(), delivered: make(map[string][]envelope)}
	g.service = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if err := g.receive(r.Body); err != nil {
			t.Errorf("cannot read a delivery: %v", err)
		}
	}))
	t.Cleanup(g.service.Close)
	g.cluster = harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	g.follower = g.cluster.Followers()[0]
	g.useNewTenant("shop")
	return g
}

func (g *guideReader) useNewTenant(slug string) {
	g.cluster.NewTenant(slug, 0)
	g.tenant = slug
}

// receive records a delivery. Deliveries are at least once, so it ignores an event that it already has.
func (g *guideReader) receive(body io.Reader) error {
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	e := envelope{text: string(text)}
	if err := json.Unmarshal(text, &e); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !slices.ContainsFunc(g.delivered[e.Source], func(other envelope) bool { return other.EventID == e.EventID }) {
		g.delivered[e.Source] = append(g.delivered[e.Source], e)
	}
	return nil
}

// awaitDelivery waits until the service has received an event.
func (g *guideReader) awaitDelivery(t *testing.T, event types.Event) (found envelope) {
	t.Helper()
	testcluster.Eventually(t, "the service receives "+event.EventID, func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, e := range g.delivered[event.Source] {
			if e.EventID == event.EventID {
				found = e
				return true
			}
		}
		return false
	})
	return found
}

// events returns the stored events of a source, or of all sources for "". The newest is first.
func (g *guideReader) events(t *testing.T, source string) []types.Event {
	t.Helper()
	admin := harness.NewClient(g.cluster.Nodes[0].URL(), harness.AdminToken)
	path := "/v1/admin/tenants/" + g.tenant + "/events?counts=false"
	if source != "" {
		path += "&source=" + source
	}
	var got harness.Answer
	testcluster.Eventually(t, "the rate limit allows a list of events", func() bool {
		got = admin.Call(http.MethodGet, path, nil)
		return got.Status != http.StatusTooManyRequests
	})
	var page struct{ Events []types.Event }
	if got = harness.Decode(got, &page); got.Outcome != harness.OK {
		t.Fatalf("cannot list the events: %v", got)
	}
	return page.Events
}

func (g *guideReader) writeFile(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(g.dir, name), []byte(content+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// run runs commands from the page, with the addresses of the node and the service in place of the page's examples. It returns
// their standard output.
func (g *guideReader) run(t *testing.T, script string) string {
	t.Helper()
	node := g.cluster.Nodes[0].URL()
	script = strings.NewReplacer(
		"https://in.example", node,
		"https://shop.example", g.service.URL,
		"--tenant shop", "--tenant "+g.tenant,
	).Replace(script)
	if strings.Contains(script, "https://") {
		t.Fatalf("the commands contain an address that is not on this machine:\n%s", script)
	}
	const prelude = `syllecta() { "$BINARY" "$@"; }` + "\n"
	cmd := exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", prelude+script)
	cmd.Dir = g.dir
	cmd.Env = append(os.Environ(),
		"BINARY="+harness.Binary(), "SYLLECTA_SERVER="+node, "SYLLECTA_ADMIN_TOKEN="+harness.AdminToken, "no_proxy=*")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, stdout, stderr.String())
	}
	return string(stdout)
}

// response is what a sender gets from the node.
type response struct {
	status int
	header http.Header
	body   string
}

func (r response) String() string { return fmt.Sprintf("%d %q", r.status, r.body) }

// send sends a request through a follower to a source, such as generic/xero.
func (g *guideReader) send(t *testing.T, source string, r senders.Request) response {
	t.Helper()
	provider, name, _ := strings.Cut(source, "/")
	url := g.follower.URL() + "/v1/t/" + g.tenant + "/webhooks/" + provider + "?source=" + name
	if len(r.Query) > 0 {
		url += "&" + r.Query.Encode()
	}
	request, err := http.NewRequestWithContext(t.Context(), r.Method, url, strings.NewReader(r.Body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = r.Header
	got, err := harness.SharedHTTP.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	body, err := io.ReadAll(got.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response{status: got.StatusCode, header: got.Header, body: string(body)}
}
