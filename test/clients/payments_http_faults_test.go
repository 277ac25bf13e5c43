package clients

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// plainSearchLag is how long the bank hides a payment from its lookup. It is less than plainLease, and more than the default
// lease. Payer.java has the same value.
const plainSearchLag = 50 * time.Minute

// payoutRecipe is a program that must pay each order exactly once.
type payoutRecipe struct {
	command     []string
	protections map[string][]string
	searchLag   time.Duration
	// readsClock says that the program waits for the search lag itself, in real time, and keeps every lock that it took over.
	readsClock bool
}

func TestShellPaysEachOrderOnce(t *testing.T) {
	testcluster.Nightly(t)
	testPayouts(t, payoutRecipe{command: shellPayer(t), protections: protections, searchLag: plainSearchLag})
}

func TestJavaPaysEachOrderOnce(t *testing.T) {
	testcluster.Nightly(t)
	testPayouts(t, payoutRecipe{command: javaPayer(t), protections: protections, searchLag: plainSearchLag})
}

// TestReleasedShellPaysEachOrderOnce runs the pay.sh of 0.17.0, which users have copied. It relies on earlierAttemptAt and newAttempt.
func TestReleasedShellPaysEachOrderOnce(t *testing.T) {
	testcluster.Nightly(t)
	testcluster.Need(t, "bash", "curl", "jq")
	source, err := testcluster.ReleaseOf("0.17.0").Source()
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	assert.Must(t, err)
	const lagSeconds = 4
	testPayouts(t, payoutRecipe{
		command:     []string{"bash", filepath.Join(source, "docs/examples/payments/pay.sh")},
		protections: map[string][]string{"atMostOnce": nil, "reconcile": {strconv.Itoa(lagSeconds)}},
		searchLag:   lagSeconds * time.Second,
		readsClock:  true,
	})
}

// payoutFault strikes the next time that a click reaches its step. A step is a call of the bank, or one of clusterSteps.
type payoutFault struct{ step, effect string }

// The effects of a payoutFault.
const (
	clickCrashes     = "crash"                // the step does not happen
	clickCrashesLate = "crash, but bank pays" // the bank has already received the charge
	stepFails        = "failure"              // the step does not happen, and the click sees a timeout
	bankPaysLate     = "late payment"         // the bank pays, but the click sees a timeout
	bankDeclines     = "decline"
	leaderDies       = "leader killed" // a request to the cluster, or its response, is lost with it
)

// clusterSteps names two steps for each request: before the cluster receives it, and before the click receives the response.
var clusterSteps = map[string]struct{ before, after string }{
	"POST /v1/record":         {"claim", "claimed"},
	"POST /v1/record/renew":   {"renew", "renewed"},
	"POST /v1/record/release": {"release", "released"},
	"PUT /v1/record":          {"save", "saved"},
}

func testPayouts(t *testing.T, recipe payoutRecipe) {
	var (
		timeout      = payoutFault{"charge", stepFails}
		latePayment  = payoutFault{"charge", bankPaysLate}
		decline      = payoutFault{"charge", bankDeclines}
		failedLookup = payoutFault{"look-up", stepFails}
	)
	crashAt := func(step string) payoutFault { return payoutFault{step, clickCrashes} }
	run := func(protection string, faults ...payoutFault) {
		t.Run(fmt.Sprint(protection, "/", faults), func(t *testing.T) {
			killsLeader := slices.ContainsFunc(faults, func(f payoutFault) bool { return f.effect == leaderDies })
			if !killsLeader {
				t.Parallel()
			}
			newPayout(t, recipe, faults).payOnce(protection)
		})
	}

	run("atMostOnce", payoutFault{"claimed", leaderDies})
	run("reconcile", latePayment, payoutFault{"look-up", leaderDies})
	run("reconcile", timeout, payoutFault{"renewed", leaderDies})
	run("reconcile", payoutFault{"saved", leaderDies})
	t.Parallel() // only now, when no more leaders are killed

	single := []payoutFault{timeout, latePayment, decline, {"charge", clickCrashesLate}}
	for _, step := range []string{"claim", "claimed", "renew", "renewed", "charge", "save", "saved"} {
		single = append(single, crashAt(step))
	}
	for _, fault := range single {
		run("atMostOnce", fault)
		run("reconcile", fault)
		run("reconcile", timeout, fault) // the fault strikes a takeover
	}
	for _, fault := range []payoutFault{crashAt("release"), crashAt("released")} {
		run("atMostOnce", decline, fault)
		run("reconcile", decline, fault)
		if !recipe.readsClock {
			run("reconcile", timeout, decline, fault)
		}
	}
	for _, fault := range []payoutFault{failedLookup, crashAt("claimed"), crashAt("look-up"), crashAt("save")} {
		run("reconcile", latePayment, fault)
	}
	run("reconcile", timeout, failedLookup, decline, latePayment, failedLookup)
}

// payout is one order, with its bank, its customer and its operator. The bank pays on every request, and its lookup shows a
// payment only after the search lag.
type payout struct {
	*plainShop
	recipe payoutRecipe
	faults []payoutFault // those that have yet to strike

	// skipped is how far the bank's clock is ahead. When the test cuts a lease short, the rest of that lease passes at the bank.
	skipped   time.Duration
	clickedAt time.Time   // on the bank's clock
	visibleAt []time.Time // for each payment, on the bank's clock
}

// payoutID is the id of an order's payment. A second payment fails the test.
const payoutID = "pi_1"

func newPayout(t *testing.T, recipe payoutRecipe, faults []payoutFault) *payout {
	p := &payout{plainShop: newPlainShop(t, &cluster, recipe.command), recipe: recipe, faults: faults}
	var proxies []string
	for node := range strings.SplitSeq(cluster.Servers, ",") {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.serveCluster(w, r, node) }))
		t.Cleanup(proxy.Close)
		proxies = append(proxies, proxy.URL)
	}
	p.servers = strings.Join(proxies, ",")
	return p
}

// serveCluster passes a request on to a node, and lets the test decide on both of its steps.
func (p *payout) serveCluster(w http.ResponseWriter, r *http.Request, node string) {
	steps := clusterSteps[r.Method+" "+r.URL.Path]
	if !p.mayPass(r, steps.before) {
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	}
	status, text := passToNode(r, node)
	if status == http.StatusOK && !p.mayPass(r, steps.after) {
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	}
	w.WriteHeader(status)
	io.WriteString(w, text)
}

func (p *payout) mayPass(r *http.Request, step string) bool {
	response := make(chan string, 1)
	select {
	case p.calls <- providerCall{step, response}:
	case <-r.Context().Done():
		return false
	case <-p.t.Context().Done():
		return false
	}
	select {
	case text := <-response:
		return text != ""
	case <-p.t.Context().Done():
		return false
	}
}

// payOnce clicks until the order is paid. Each fault may cost one click, and the click after the last fault must succeed.
func (p *payout) payOnce(protection string) {
	t := p.t
	maxClicks := len(p.faults) + 1
	if p.recipe.readsClock {
		// The program also fails until the search lag has passed, which it rounds up. Each such click takes a second or more.
		maxClicks += len(p.faults) * (int(p.recipe.searchLag.Seconds()) + 1)
	}
	for range maxClicks {
		p.clickedAt = p.bankTime()
		click := p.click(p.recipe.protections[protection]...)
		err := p.follow(click)
		if err == nil {
			assert.Equal(t, "the payment that the click prints", click.stdout.String(), payoutID+"\n")
			assert.Equal(t, "payments at the bank", len(p.visibleAt), 1)
			assert.Equal(t, "faults that never struck", len(p.faults), 0)
			assert.Equal(t, "the order's state", p.record().State, "completed")
			return
		}
		t.Logf("a click ended with %v: %s", err, &click.stderr)
		p.awaitLease()
		if protection == "atMostOnce" {
			p.resolveByHand()
		}
	}
	t.Fatalf("no payment was reported after %d clicks; the bank has made %d", maxClicks, len(p.visibleAt))
}

// follow responds to the steps of a click until it has ended, and returns its error.
func (p *payout) follow(click *plainClick) (err error) {
	for {
		select {
		case err := <-click.ended:
			return err
		case <-time.After(patience):
			p.t.Fatalf("waited %s in vain for the click's next step", patience)
		case call := <-p.calls:
			effect := p.takeFault(call.program)
			if effect != leaderDies {
				call.response <- p.respond(click, call.program, effect)
				continue
			}
			withoutLeader(p.t, func(string) {
				call.response <- p.respond(click, call.program, effect)
				err = p.follow(click)
			})
			return err
		}
	}
}

// takeFault returns the effect of the next fault if that strikes this step, and "" otherwise.
func (p *payout) takeFault(step string) (effect string) {
	if len(p.faults) == 0 || p.faults[0].step != step {
		return ""
	}
	effect = p.faults[0].effect
	p.faults = p.faults[1:]
	return effect
}

// respond carries out a step. An empty response is a timeout.
func (p *payout) respond(click *plainClick, step, effect string) string {
	switch effect {
	case clickCrashes:
		click.kill()
		return ""
	case clickCrashesLate:
		click.kill()
		p.pay()
		return ""
	case bankPaysLate:
		p.pay()
		return ""
	case stepFails:
		return ""
	case bankDeclines:
		return "declined"
	}
	switch {
	case step == "charge":
		p.pay()
		return payoutID
	case step == "look-up":
		return p.lookUp()
	case effect == leaderDies:
		return ""
	default:
		return "pass"
	}
}

func (p *payout) bankTime() time.Time { return time.Now().Add(p.skipped) }

// pay counts the search lag from the start of the click, so that a stalled machine cannot make the bank break its promise.
func (p *payout) pay() {
	p.visibleAt = append(p.visibleAt, p.clickedAt.Add(p.recipe.searchLag))
	assert.MustEqual(p.t, "payments at the bank", len(p.visibleAt), 1)
}

func (p *payout) lookUp() string {
	if len(p.visibleAt) == 0 || p.bankTime().Before(p.visibleAt[0]) {
		return "none"
	}
	return payoutID
}

// awaitLease skips to the first moment at which another click can get the lock.
func (p *payout) awaitLease() {
	record := p.record()
	if record.State != "locked" {
		return
	}
	if !p.recipe.readsClock {
		p.skipped += time.Duration(record.LeaseRemainingMs) * time.Millisecond
	}
	p.expireLease()
}

// resolveByHand is the operator, who learns from the bank's statement whether a blocked order was paid.
func (p *payout) resolveByHand() {
	t := p.t
	record := p.record()
	if record.State != "lapsed" {
		return
	}
	assert.MustEqual(t, "what the lapsed lock waits for", record.WaitsFor, "person")
	var err error
	if len(p.visibleAt) == 0 {
		_, err = p.DeleteRecord(t.Context(), types.RecordName{Scope: chargeScope, Key: plainOrder, IfState: "lapsed"})
	} else {
		payment := types.Completion{Scope: chargeScope, Key: plainOrder, IfState: "lapsed", Body: []byte(strconv.Quote(payoutID))}
		_, err = p.CompleteRecord(t.Context(), payment)
	}
	assert.Must(t, err)
}
