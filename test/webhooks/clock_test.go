package webhooks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// clockError is twice the default tolerance for a signed timestamp.
const clockError = 10 * time.Minute

// TestLeaderWithWrongClock checks that webhooks are verified and signed by the date of the majority.
func TestLeaderWithWrongClock(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	g := newClockGateway(t, 3)
	leader := g.Nodes[0]
	for _, offset := range []time.Duration{clockError, -clockError} {
		leader.SetClock(offset)
		g.MakeLeader(g.Nodes[1])
		g.MakeLeader(leader)
		for _, n := range g.Nodes {
			g.checkWebhooks(n, 0)
		}

		harness.MustCommand(t, g.Nodes[1], "source", "test", g.sourceID, "--tenant=acme")
		g.checkDelivery(0)
	}

	// The two remaining clocks disagree, and the cluster's date breaks the tie.
	g.Nodes[2].Kill()
	testcluster.Eventually(t, "the leader misses the killed node", func() bool {
		status, _ := harness.Command(t.Context(), leader, "cluster", "status")
		return strings.Contains(status, "2 of 3 voters healthy")
	})
	g.checkWebhooks(leader, 0)
}

// TestAllClocksJump moves all wall clocks at once, as NTP does, or the end of a laptop's sleep. Webhooks must follow the
// clocks without waiting until the leader has corrected the stored date.
func TestAllClocksJump(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			g := newClockGateway(t, nodes)
			for _, offset := range []time.Duration{8 * time.Hour, -8 * time.Hour} {
				for _, n := range g.Nodes {
					n.SetClock(offset)
				}
				g.awaitEqualClocks()
				g.checkWebhooks(g.Leader(), offset)
			}

			g.KillAll()
			const downtime = 40 * 24 * time.Hour
			for _, n := range g.Nodes {
				n.SetClock(downtime)
			}
			g.RestartAll()
			g.checkWebhooks(g.Leader(), downtime)
		})
	}
}

// clockGateway is a cluster whose wall clocks can be set. It has a Stripe source, whose deliveries are signed both as
// Standard Webhooks and in Stripe's format.
type clockGateway struct {
	*harness.Cluster
	sourceID string
	sent     int

	mu         sync.Mutex
	seen       map[string]bool // by webhook-id
	deliveries chan http.Header
}

func newClockGateway(t *testing.T, nodes int) *clockGateway {
	t.Helper()
	g := &clockGateway{seen: map[string]bool{}, deliveries: make(chan http.Header, 100)}
	destination := httptest.NewServer(http.HandlerFunc(g.receive))
	t.Cleanup(destination.Close)

	g.Cluster = harness.PlanCluster(t, nodes, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	for _, n := range g.Nodes {
		n.SetClock(0)
	}
	g.RestartAll()
	g.NewTenant("acme", 0)
	var source struct{ ID string }
	g.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "stripe", "callbackUrl": destination.URL, "secrets": []string{stripeSecret},
		"raw": true, "resignSecret": stripeSecret + "2",
	}, &source)
	g.sourceID = source.ID
	return g
}

const stripeSecret = "whsec_0123456789abcdef0123456789abcdef"

// receive passes on the first delivery of each event. A new leader may repeat a delivery.
func (g *clockGateway) receive(_ http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	id := r.Header.Get("Webhook-Id")
	if !g.seen[id] {
		g.seen[id] = true
		g.deliveries <- r.Header
	}
}

// awaitEqualClocks waits until the leader has heard from each node since the clocks were set.
func (g *clockGateway) awaitEqualClocks() {
	g.T.Helper()
	testcluster.Eventually(g.T, "the leader sees equal clocks", func() bool {
		var cluster struct {
			Nodes []struct{ ClockOffsetMs int64 }
		}
		answer := harness.NewClient(g.Leader().URL(), harness.AdminToken).Call(http.MethodGet, "/v1/admin/cluster", nil)
		if json.Unmarshal(answer.Body, &cluster) != nil {
			return false
		}
		equal := 0
		for _, n := range cluster.Nodes {
			if (time.Duration(n.ClockOffsetMs) * time.Millisecond).Abs() < time.Minute {
				equal++
			}
		}
		return equal == len(g.Nodes)
	})
}

// checkWebhooks sends webhooks through a node. The correct date is the test's own time plus dateOffset.
func (g *clockGateway) checkWebhooks(n *harness.Node, dateOffset time.Duration) {
	g.T.Helper()
	if answer := g.send(n, dateOffset); answer.Status != http.StatusOK {
		g.T.Fatalf("a current webhook through %s got %s, want 200", n.Name, answer)
	}
	g.checkDelivery(dateOffset)
	for _, wrong := range []time.Duration{-clockError, clockError} {
		if answer := g.send(n, dateOffset+wrong); answer.Status != http.StatusBadRequest {
			g.T.Fatalf("a webhook that is %s off got %s through %s, want 400", wrong, answer, n.Name)
		}
	}
}

// send sends a new event, which is signed at the test's own time plus an offset.
func (g *clockGateway) send(n *harness.Node, offset time.Duration) harness.Answer {
	g.sent++
	body := fmt.Appendf(nil, `{"id":"evt_%d","type":"invoice.paid"}`, g.sent)
	return harness.UntilTold(func() harness.Answer {
		signature := webhook.SignStripe(stripeSecret, body, time.Now().Add(offset))
		return harness.NewClient(n.URL(), "").Call(http.MethodPost, "/v1/t/acme/webhooks/stripe", body, "Stripe-Signature", signature)
	})
}

// checkDelivery waits for the next delivery, and checks the timestamps of both signatures.
func (g *clockGateway) checkDelivery(dateOffset time.Duration) {
	g.T.Helper()
	testcluster.Eventually(g.T, "the event is delivered", func() bool { return len(g.deliveries) > 0 })
	header := <-g.deliveries
	resignedAt, _, _ := strings.Cut(strings.TrimPrefix(header.Get("Stripe-Signature"), "t="), ",")
	timestamps := map[string]string{"Webhook-Timestamp": header.Get("Webhook-Timestamp"), "Stripe-Signature": resignedAt}
	for name, text := range timestamps {
		seconds, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			g.T.Fatalf("the timestamp in %s: %v", name, err)
		}
		off := time.Unix(seconds, 0).Sub(time.Now().Add(dateOffset))
		if off.Abs() > webhook.DefaultTolerance {
			g.T.Errorf("the timestamp in %s is %s off", name, off.Round(time.Second))
		}
	}
}
