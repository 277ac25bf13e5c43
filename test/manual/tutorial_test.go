//go:build !machines

package manual

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestTutorial follows the README up to the installation, and then the tutorial, as a reader does, and compares all output with the pages.
func TestTutorial(t *testing.T) {
	testcluster.Long(t)
	testcluster.Need(t, "bash", "curl")
	t.Parallel()
	readme := mdtest.Read(t, "README.md").Before("Install")
	l := startLesson(t, "quickstart", "tutorial")

	printed := strings.Split(strings.TrimSpace(l.follow(readme)[1]), "\n")
	if printed[0] == "" || printed[0] != printed[len(printed)-1] {
		t.Errorf("the README's command printed %q, want the same line first and last", printed)
	}
	quickstart := l.find(readme.Text, "`(go run ./docs/[^`]+)`") + "\n"
	l.run(quickstart, "booking the shipment\nTRACK-7421")
	l.run(quickstart, "TRACK-7421")
	sendWebhookOfREADME(t, l, readme)
	l.follow(mdtest.Read(t, "docs/idempotency/tutorial.md"))

	b := l.signIn("Duplicates stopped")
	b.click("Records", "Completed")
	b.click("Completed", `>order-3</a><small>[^\n]*May have run twice`)
	b.click("order-4", `May have run twice.*The previous holder was.*Fence.*"charge":`)
}

// sendWebhookOfREADME runs the README's commands for the gateway, with a handler at their callback URL.
func sendWebhookOfREADME(t *testing.T, l *lesson, readme mdtest.Page) {
	var delivered atomic.Bool
	handler := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { delivered.Store(true) }))
	t.Cleanup(handler.Close)

	commands := readme.Section("Webhook gateway").Code("sh")
	own := strings.NewReplacer("http://127.0.0.1:8000", handler.URL, "go run ./cmd/syllecta", strconv.Quote(harness.Binary()))
	// A step is repeated if the cluster has no leader, so each command is its own step.
	for command := range strings.Lines(own.Replace(commands)) {
		l.run(command, "…")
	}
	testcluster.Eventually(t, "the README's test event reaches the handler", delivered.Load, func() string { return l.read(l.shellLog) })
}

func TestTutorialShowsTheCodeThatRuns(t *testing.T) {
	t.Parallel()
	shop := string(harness.ReadFile(t, "../../docs/examples/tutorial/shop.go"))
	for _, block := range mdtest.Read(t, "docs/idempotency/tutorial.md").Blocks("go") {
		if !strings.Contains(shop, block.Code) {
			t.Errorf("shop.go lacks this code of the tutorial:\n%s", block.Code)
		}
	}
}

// TestWebhookTutorial follows the tutorial as a reader does, including the replay in the Backoffice.
func TestWebhookTutorial(t *testing.T) {
	testcluster.Long(t)
	testcluster.Need(t, "bash", "curl")
	t.Parallel()
	page := mdtest.Read(t, "docs/webhooks/tutorial.md")
	l := startLesson(t, "webhook-receiver")
	l.follow(page)

	b := l.signIn("Events")
	b.click("Events", `>evt-2</small>[^\n]*Failed`)
	b.click("All", `>evt-2</small>[^\n]*Failed.*>evt-1</small>[^\n]*Delivered`)
	b.click(`order.paid</a><small>evt-2`, `Attempt 3.*no signature matches.*order-2`)
	replay := l.find(b.page, `action="([^"]+/replay)"`)
	before := len(l.read(l.shellLog))
	b.open(http.MethodPost, replay, "order.paid")

	shown := page.Section("7. Replay the event in the Backoffice").Code("text")
	printed := func() string { return l.read(l.shellLog)[before:] }
	testcluster.Eventually(t, "the replay prints "+shown, func() bool { return lessonShows(shown, printed()) }, printed)
}
