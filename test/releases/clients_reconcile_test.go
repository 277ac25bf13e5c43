package releases

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// How a call of `once` ends. A call that is paid returns the charged card as its receipt.
const (
	cardDeclined = "declined"
	lookupFailed = "the bank has failed"
	otherRequest = "fingerprint_mismatch"
)

// retry is a call for an order whose first call, with the card "visa", has crashed at the bank.
type retry struct {
	card string
	bank bankMood
	want string // the receipt, or how the call fails
	// leavesKey is whether the key must be "free" or "kept" afterwards. Both are the same at every feature level.
	leavesKey string
}

// crashedOrder is an order that is paid with Reconcile, and must be charged exactly once.
type crashedOrder struct {
	name string
	// others adds ReconcileOthers, and a lookup by the key alone. Without it, the lookup finds only the charges of its own card.
	others     bool
	wasCharged bool // before the crash
	retries    []retry
	wantCard   string
}

var crashedOrders = []crashedOrder{
	{"charged", false, true, []retry{{"visa", accepts, "visa", "kept"}}, "visa"},
	{"not charged", false, false, []retry{{"visa", accepts, "visa", "kept"}}, "visa"},
	{"failed lookup", false, true, []retry{{"visa", failsLookups, lookupFailed, "kept"}, {"visa", accepts, "visa", "kept"}}, "visa"},
	{"declined after a takeover", false, false, []retry{{"visa", declines, cardDeclined, "free"}, {"amex", accepts, "amex", "kept"}}, "amex"},
	// If the first refusal cost the lock its fingerprint, the second call would miss the charge, and make another.
	{"another card", false, true, []retry{
		{"amex", accepts, otherRequest, "kept"}, {"amex", accepts, otherRequest, "kept"}, {"visa", accepts, "visa", "kept"},
	}, "visa"},

	{"others, charged", true, true, []retry{{"amex", accepts, otherRequest, "kept"}, {"visa", accepts, "visa", "kept"}}, "visa"},
	{"others, not charged", true, false, []retry{{"amex", accepts, "amex", "kept"}, {"visa", accepts, otherRequest, "kept"}}, "amex"},
	{"others, failed lookup", true, true, []retry{
		{"amex", failsLookups, lookupFailed, "kept"}, {"amex", accepts, otherRequest, "kept"}, {"visa", accepts, "visa", "kept"},
	}, "visa"},
	{"others, declined after a takeover", true, false, []retry{
		{"amex", declines, cardDeclined, "free"}, {"jcb", accepts, "jcb", "kept"},
	}, "jcb"},
}

// TestReleasedClientsChargeOnce lets the last release's three clients resolve crashed payments with Reconcile and
// ReconcileOthers. They run against today's server at the release's feature level, across the rise of that level, and at today's.
// Like TestReleasedClients, it is not parallel, because of its short leases.
func TestReleasedClientsChargeOnce(t *testing.T) {
	testcluster.Nightly(t)
	commands := buildPayers(t)
	c := startCluster(t, last, newKEK(t, last))
	c.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "shop"})
	apiKey := c.ok(t, "POST /v1/admin/tenants/shop/keys", admin, object{})["secret"].(string)
	till := &till{cluster: c, bank: openBank(t), apiKey: apiKey, commands: commands}

	c.restartAll(t, fmt.Sprint("--max-feature-level=", last.level))
	c.wantLevel(t, last.level)
	till.crash(t, "pinned", "rising")
	till.resolve(t, "pinned")
	c.wantLevel(t, last.level)

	c.restartAll(t)
	c.wantLevel(t, today.level)
	till.crash(t, "risen")
	till.resolve(t, "rising", "risen")
}

// restartAll starts every node anew with today's binary.
func (c *cluster) restartAll(t *testing.T, flags ...string) {
	t.Helper()
	c.stopAll(t)
	for place := range c.urls {
		assert.Must(t, c.StartNode(place, today.binary(t), flags...))
	}
	assert.Must(t, c.WaitReady())
}

// till takes payments in each language.
type till struct {
	cluster  *cluster
	bank     *bank
	apiKey   string
	commands map[string][]string // by language
}

// eachOrder starts a payer for each language, calls f for all orders of the phases at once, and then kills the payers.
func (s *till) eachOrder(t *testing.T, phases []string, f func(p *payer, key string, o crashedOrder) error) {
	t.Helper()
	var orders sync.WaitGroup
	var payers []*payer
	for language, command := range s.commands {
		p := startPayer(t, command, "SYLLECTA_SERVER="+s.cluster.Servers, "SYLLECTA_API_KEY="+s.apiKey)
		payers = append(payers, p)
		for _, phase := range phases {
			for _, o := range crashedOrders {
				key := strings.Join([]string{language, phase, o.name}, ", ")
				orders.Go(func() {
					if err := f(p, key, o); err != nil {
						t.Errorf("%s: %v", key, err)
					}
				})
			}
		}
	}
	orders.Wait()
	for _, p := range payers {
		p.Kill()
	}
	if t.Failed() {
		t.FailNow()
	}
}

// crash kills the payers while each order waits for the bank.
func (s *till) crash(t *testing.T, phases ...string) {
	t.Helper()
	s.eachOrder(t, phases, func(p *payer, key string, o crashedOrder) error {
		mood := hangsBeforeCharge
		if o.wasCharged {
			mood = hangsAfterCharge
		}
		return testcluster.Poll(func() error {
			visit := s.bank.expect(bankVisit{key: key, card: "visa", mood: mood, findsOthers: o.others})
			select {
			case <-visit.hangs:
				return nil
			case outcome := <-p.pay(visit):
				return fmt.Errorf("the call did not reach the bank: %s", outcome)
			}
		})
	})
}

// resolve makes the retries of each order, and checks its charges.
func (s *till) resolve(t *testing.T, phases ...string) {
	t.Helper()
	s.eachOrder(t, phases, func(p *payer, key string, o crashedOrder) error {
		for i, r := range o.retries {
			if err := s.retry(t, p, bankVisit{key: key, card: r.card, mood: r.bank, findsOthers: o.others}, r); err != nil {
				return fmt.Errorf("retry %d: %w; the bank has charged %q", i+1, err, s.bank.charged(key))
			}
		}
		if got := s.bank.charged(key); !slices.Equal(got, []string{o.wantCard}) {
			return fmt.Errorf("the bank has charged %q, want only %q", got, o.wantCard)
		}
		return nil
	})
}

// retry repeats a call until it ends with a receipt, a mismatch or the bank's error. A busy machine can cause other failures,
// such as a lost lease.
func (s *till) retry(t *testing.T, p *payer, visit bankVisit, r retry) error {
	var got string
	err := testcluster.Poll(func() error {
		outcome := <-p.pay(s.bank.expect(visit))
		if outcome.Event == "returned" {
			got = outcome.Value
			return nil
		}
		for _, failure := range []string{cardDeclined, lookupFailed, otherRequest} {
			if strings.Contains(outcome.Value, failure) {
				got = failure
				return nil
			}
		}
		t.Logf("%s: a call is repeated: %s", visit.key, outcome)
		return fmt.Errorf("the last call ended with %s", outcome)
	})
	if err != nil {
		return err
	}
	if got != r.want {
		return fmt.Errorf("got %q, want %q", got, r.want)
	}

	// A client may finish its release in the background.
	return testcluster.Poll(func() error {
		record, err := s.cluster.call("GET /v1/record?scope=orders&key="+url.QueryEscape(visit.key), bearer(s.apiKey), nil)
		if err == nil && (record["state"] == "absent") != (r.leavesKey == "free") {
			return fmt.Errorf("the record is %s, but the key must be %s", record["state"], r.leavesKey)
		}
		return err
	})
}
