package browser

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	stripeSecret = "whsec_0123456789abcdefghijklmn"
	// billingError is the response of the destination billing to an invoice of unknownCustomer.
	billingError    = "customer not found"
	unknownCustomer = "cus_R7mK2xQe"
	knownCustomer   = "cus_Q4nT8bWz"
	// shortLeaseMs lets a lock lapse while the test waits.
	shortLeaseMs = 1000
)

// shop is a tenant with the data that the screenshots show.
type shop struct {
	t        *testing.T
	node     string // the URL to which the provider sends webhooks
	admin    *client.Client
	checkout *client.Client // uses the API key of the checkout service
	source   *types.Source
	// deadLetter is the ID of the newest failed event.
	deadLetter string
}

// openShop creates the tenant shop with API keys, a sign-in link, records and webhook events.
func openShop(t *testing.T, d *dev) *shop {
	plan := types.Plan{Name: "standard", MonthlyClaims: 1000, MonthlyEvents: 500, MaxStoredBytes: 100_000_000}
	assert.MustGet(d.admin.PutPlan(t.Context(), plan))
	assert.MustGet(d.admin.CreateTenant(t.Context(), types.NewTenant{Slug: "shop", Plan: plan.Name}))
	link := types.NewSignInLink{Tenant: "shop", Name: "support", Scopes: []string{"events:read", "webhooks:read"}, LinkSeconds: 3600}
	assert.MustGet(d.admin.CreateSignInLink(t.Context(), link))

	s := &shop{t: t, node: d.Nodes[0].URL, admin: d.admin.ForTenant("shop")}
	s.addKeys()
	s.addRecords()
	s.addSource()
	s.addEvents()
	return s
}

func (s *shop) addKeys() {
	ctx := s.t.Context()
	nextYear := &types.Time{Time: time.Now().AddDate(1, 0, 0)}
	key := assert.MustGet(s.admin.CreateKey(ctx, types.NewKey{Name: "Checkout service", Scopes: []string{"records:write", "records:read"}}))
	assert.MustGet(s.admin.CreateKey(ctx, types.NewKey{Name: "Local development", Scopes: []string{"webhooks:listen"}, ExpiresAt: nextYear}))
	assert.MustGet(s.admin.CreateKey(ctx, types.NewKey{Name: "Usage reports", Scopes: []string{"usage:read"}, ExpiresAt: nextYear}))
	s.checkout = assert.MustGet(client.New(client.WithServers(s.node), client.WithAPIKey(key.Secret)))
}

// addRecords adds two lapsed locks, a held lock, a record whose lock was taken over, and paid orders, some of them retried.
func (s *shop) addRecords() {
	ctx := s.t.Context()
	for _, key := range []string{"order-2998", "order-2999"} {
		assert.MustGet(s.checkout.ClaimRecord(ctx, types.Claim{Scope: "orders", Key: key, Owner: "web-1/5f0c2a9e", LockMs: new(int64(shortLeaseMs))}))
	}
	held := types.Claim{Scope: "orders", Key: "order-3000", Owner: "web-2/b41d77c3", LockMs: new(time.Hour.Milliseconds())}
	assert.MustGet(s.checkout.ClaimRecord(ctx, held))

	crashed := types.Claim{Scope: "orders", Key: "order-3001", Owner: "web-1/5f0c2a9e"}
	takeOver(s.t, s.checkout, crashed, "web-2/b41d77c3", `{"status":"paid"}`)

	for i := range 120 {
		claim := types.Claim{Scope: "orders", Key: fmt.Sprint("order-", 3002+i), Owner: "web-2/b41d77c3"}
		lock := assert.MustGet(s.checkout.ClaimRecord(ctx, claim))
		result := types.Completion{Scope: claim.Scope, Key: claim.Key, Token: lock.Token, Body: json.RawMessage(`{"status":"paid"}`)}
		assert.MustGet(s.checkout.CompleteRecord(ctx, result))
		if i%10 == 0 {
			assert.MustGet(s.checkout.ClaimRecord(ctx, claim))
		}
	}
}

// addTutorialRecord adds the record of order-4 to the tenant demo, as the tutorial leaves it.
func addTutorialRecord(t *testing.T, d *dev) {
	crashed := types.Claim{Scope: "charge-order", Key: "order-4", Owner: "laptop/5f0c2a9e"}
	takeOver(t, d.demo, crashed, "laptop/b41d77c3", `{"charge":6,"order":"order-4"}`)
}

// takeOver lets the lock of a claim lapse. Then the successor takes the lock over, and saves the result.
func takeOver(t *testing.T, c *client.Client, crashed types.Claim, successor, result string) {
	crashed.LockMs = new(int64(shortLeaseMs))
	assert.MustGet(c.ClaimRecord(t.Context(), crashed))

	retry := types.Claim{Scope: crashed.Scope, Key: crashed.Key, Owner: successor}
	var lock *types.ClaimResult
	testcluster.Eventually(t, "the lock is taken over", func() bool {
		lock = assert.MustGet(c.ClaimRecord(t.Context(), retry))
		return lock.Locked
	})
	assert.MustGet(c.CompleteRecord(t.Context(), types.Completion{Scope: retry.Scope, Key: retry.Key, Token: lock.Token, Body: json.RawMessage(result)}))
}

// addSource adds a Stripe source with three destinations.
func (s *shop) addSource() {
	ctx := s.t.Context()
	service := httptest.NewServer(http.HandlerFunc(receiveDelivery))
	s.t.Cleanup(service.Close)

	s.source = assert.MustGet(s.admin.CreateSource(ctx, types.NewSource{
		Provider: "stripe", Secrets: []string{stripeSecret},
		SourceSettings: types.SourceSettings{CallbackURL: new(service.URL + "/orders"), EventTypes: []string{"payment.*"}},
	}))
	billing := types.DestinationSettings{
		CallbackURL: new(service.URL + "/billing"), EventTypes: []string{"invoice.*"}, RetryDelaysSeconds: []int64{1, 2},
	}
	assert.MustGet(s.admin.CreateDestination(ctx, s.source.ID, types.NewDestination{Name: "billing", DestinationSettings: billing}))
	analytics := types.DestinationSettings{CallbackURL: new(service.URL + "/analytics"), EventTypes: []string{"payment.refunded"}}
	assert.MustGet(s.admin.CreateDestination(ctx, s.source.ID, types.NewDestination{Name: "analytics", DestinationSettings: analytics}))
}

// receiveDelivery accepts each event that is not about unknownCustomer.
func receiveDelivery(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if strings.Contains(string(body), unknownCustomer) {
		http.Error(w, billingError, http.StatusInternalServerError)
	}
}

// addEvents sends webhooks, of which three become dead letters and some are duplicates.
func (s *shop) addEvents() {
	for i := range 40 {
		payment := stripeEvent("payment_intent.succeeded", "pi_", knownCustomer)
		s.send(payment)
		if i%8 == 0 {
			s.send(payment)
		}
	}
	for range 3 {
		s.send(stripeEvent("charge.refunded", "ch_", knownCustomer))
		s.send(stripeEvent("invoice.paid", "in_", unknownCustomer))
		s.awaitDeliveries()

		// A success between the dead letters keeps the circuit breaker of billing from pausing the retries.
		s.send(stripeEvent("invoice.paid", "in_", knownCustomer))
		s.send(stripeEvent("payment_intent.succeeded", "pi_", knownCustomer))
		s.awaitDeliveries()
	}

	failed := assert.MustGet(s.admin.Events(s.t.Context(), types.EventQuery{Status: "delivery_failed"}))
	s.deadLetter = failed.Events[0].EventID
}

func (s *shop) awaitDeliveries() {
	var queued []types.Event
	testcluster.Eventually(s.t, "no event is queued", func() bool {
		time.Sleep(100 * time.Millisecond) // a tenant may list its events 20 times per second
		queued = assert.MustGet(s.admin.Events(s.t.Context(), types.EventQuery{Status: "queued"})).Events
		return len(queued) == 0
	}, func() string { return string(assert.MustGet(json.Marshal(queued))) })
}

// stripeEvent returns the body of a new webhook. idPrefix begins the ID of the object that the event is about.
func stripeEvent(eventType, idPrefix, customer string) string {
	const format = `{"id":%q,"type":%q,"created":%d,"data":{"object":{"id":%q,"customer":%q,"currency":"eur"}}}`
	eventID := "evt_" + rand.Text()[:14]
	objectID := idPrefix + rand.Text()[:14]
	return fmt.Sprintf(format, eventID, eventType, time.Now().Unix(), objectID, customer)
}

// send signs a webhook as Stripe does, and posts it to the source.
func (s *shop) send(body string) { s.sendAt(time.Now(), body) }

// sendAt is like send, for a cluster whose clock shows another time.
func (s *shop) sendAt(at time.Time, body string) {
	now := at.Unix()
	mac := hmac.New(sha256.New, []byte(stripeSecret))
	fmt.Fprintf(mac, "%d.%s", now, body)

	r := assert.MustGet(http.NewRequestWithContext(s.t.Context(), "POST", s.node+s.source.IngressPath, strings.NewReader(body)))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", now, mac.Sum(nil)))
	response := assert.MustGet(http.DefaultClient.Do(r))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		s.t.Fatalf("the webhook got %s: %s", response.Status, assert.MustGet(io.ReadAll(response.Body)))
	}
}
