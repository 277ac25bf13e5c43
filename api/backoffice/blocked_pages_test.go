package backoffice_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const recordsList = apitest.DemoPage + "/records"

// outage is a tenant whose workers crash after their claims.
type outage struct {
	node *fakenode.Node
	// b is signed in with the tenant's key.
	b      *apitest.Browser
	signIn func(secret string) *apitest.Browser
}

func newOutage(t *testing.T) *outage { return newOutageAtLevel(t, fsm.FeatureLevel) }

func newOutageAtLevel(t *testing.T, level uint32) *outage {
	n, key := fakenode.NewAtLevel(t, "n1", level)
	s := apitest.NewServer(t, n, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	signIn := func(secret string) *apitest.Browser { return apitest.SignedIn(t, s, secret) }
	return &outage{node: n, b: signIn(key), signIn: signIn}
}

// claim applies a claim with a lease of one second and a TTL of 40 days. `options` has its other fields.
func (o *outage) claim(scope, key string, options fsm.Claim) {
	options.ID = fsm.RecordID{Tenant: 1, Scope: scope, Key: key}
	options.Owner = "worker"
	options.Token = fsm.Token{1}
	options.LeaseMs = 1_000
	options.TTLMs = (40 * 24 * time.Hour).Milliseconds()
	o.node.Apply(options)
}

func (o *outage) letLeasesExpire() {
	o.node.Advance(time.Minute)
	o.node.Apply()
}

func TestOverviewLeadsToTheBlockedKeys(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.claim("payouts", "order-blocked", fsm.Claim{AtMostOnce: true})
	o.claim("mails", "order-harmless", fsm.Claim{})
	o.letLeasesExpire()

	wantText(o.b, apitest.DemoPage, "Overview 1 key is blocked.", "Records 1 blocked", "1 lock lapsed", "!Claim a key")
	o.b.Want(o.b.Send("GET", apitest.DemoPage, nil), 200, `href="`+recordsList+`?state=blocked"`, `href="`+recordsList+`?state=lapsed"`)
	for _, query := range []string{"", "?state=blocked"} {
		wantText(o.b, recordsList+query, "1 key is blocked. 1 other lock lapsed", "Blocked 1 Lapsed 2",
			"order-blocked", "30 Dec 12:00", "!order-harmless")
	}
	wantText(o.b, recordsList+"?state=lapsed", "order-harmless", "a retry", "order-blocked", "a person")
	o.b.Want(o.b.Send("GET", recordsList+"?state=any", nil), 200, "Blocked</span>", "Lapsed</span>")
	o.b.Want(o.b.Send("GET", recordsList, nil), 200, `hx-get="`+recordsList+`?state=blocked"`, "records.md#release-many-locks-at-once")
	wantText(o.b, recordsList, "!syllecta record release")

	reader := o.signIn(o.node.AddKey("key_r", fsm.ScopeRecordsRead, 0))
	wantText(reader, recordsList, "order-blocked", "records:write", "!Allow retry", "!release many locks")

	o.node.Apply(fsm.CreateTenant{PublicID: "ten_2", Slug: "other"})
	admin := o.signIn(fakenode.AdminToken)
	wantText(admin, "/backoffice/t/other", "!blocked")
	wantText(admin, "/backoffice/t/other/records", "Blocked 0", "!blocked", "!order-")
}

func TestPinnedClusterGivesNoAllClear(t *testing.T) {
	t.Parallel()
	o := newOutageAtLevel(t, fsm.Level17)
	o.claim("payouts", "order-blocked", fsm.Claim{AtMostOnce: true})
	o.letLeasesExpire()

	wantText(o.b, recordsList+"?state=blocked", "feature level 18", "!No keys are blocked", "!Blocked 0")
	wantText(o.b, recordsList, "order-blocked", "Check whether the work happened", "!Blocked 0")
	wantText(o.b, apitest.DemoPage+"/record?scope=payouts&key=order-blocked", "the key is blocked until", "!waits for")
}

func TestListsWithoutLocksCountNone(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.claim("payouts", "order-blocked", fsm.Claim{AtMostOnce: true})
	o.letLeasesExpire()

	for _, query := range []string{"?state=completed", "?state=scopes", "?status=402", "?state=any&status=402", "?state=blocked&status=402"} {
		wantText(o.b, recordsList+query, "Blocked Lapsed In progress", "!is blocked", "!are counted from")
	}
	wantText(o.b, recordsList+"?state=any", "1 key is blocked.", "Blocked 1 Lapsed 1")
}

func TestFilteredTabKeepsItsButtonsAndCount(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	for i := range 150 {
		o.claim("payouts", fmt.Sprint("order-", i), fsm.Claim{AtMostOnce: true})
	}
	o.claim("refunds", "order-refund", fsm.Claim{AtMostOnce: true})
	o.claim("payouts", "order-harmless", fsm.Claim{})
	o.letLeasesExpire()

	o.b.Want(o.b.Send("GET", recordsList, nil), 200, `name="state" value="blocked"`)
	for _, filter := range []string{"scope=payouts", "scope=payouts&since=2026-01-01T00:00"} {
		query := "?state=blocked&" + filter
		wantText(o.b, recordsList+query, "150 matching keys are blocked.", "Blocked 150 Lapsed 151 In progress 0", "Allow retry")
		assert.Equal(t, "keys of "+query, len(keysOnAllPages(o.b, "/records", query)), 150)
	}
	wantText(o.b, recordsList+"?state=blocked&prefix=order-r", "Blocked 1 Lapsed 1")
	assert.Equal(t, "keys under Lapsed", len(keysOnAllPages(o.b, "/records", "?state=lapsed&scope=payouts")), 151)
	wantText(o.b, recordsList+"?state=blocked&since=2026-02-01T00:00&until=2026-01-01T00:00", "since must be earlier than until")
}

func TestPageOfALapsedLockSaysWhatTheNextClaimGets(t *testing.T) {
	t.Parallel()
	const (
		rejected  = "The next claim is rejected with 422 key_blocked"
		takesOver = "The next claim takes over the lock,"
		mismatch  = "fingerprint_mismatch"
		ends      = "The block ends at 30 Dec 12:00"
	)
	ofMiddleware := strings.Repeat("a", 32) + ":k"
	o := newOutage(t)
	o.claim("s", "plain", fsm.Claim{})
	o.claim("s", "once", fsm.Claim{AtMostOnce: true})
	o.claim("s", "reconciled", fsm.Claim{Reconcile: true})
	o.claim("s", ofMiddleware, fsm.Claim{AtMostOnce: true, Fingerprint: "f"})
	o.claim("s", "mismatched", fsm.Claim{Fingerprint: "f"})
	o.letLeasesExpire()
	o.claim("s", "mismatched", fsm.Claim{Fingerprint: "other"})

	for key, want := range map[string][]string{
		"plain":      {"Lapsed", "waits for a retry", takesOver, "a claim with atMostOnce is rejected", "!" + mismatch, "!The block ends"},
		"once":       {"Blocked", "waits for a person", rejected, ends, "!" + takesOver, "!has rejected a claim"},
		"reconciled": {"Lapsed", "waits for a caller", rejected, ends},
		ofMiddleware: {"Lapsed", "waits for its expiry", rejected, mismatch, ends},
		"mismatched": {"Blocked", "has rejected a claim", "The next claim with this fingerprint takes over", mismatch, ends, "!" + rejected},
	} {
		wantText(o.b, apitest.DemoPage+"/record?scope=s&key="+key, want...)
	}
}

var linkToRetry = regexp.MustCompile(`href="([^"]+)">Allow retry</a>`)

func TestAllowRetryEndsInTheList(t *testing.T) {
	t.Parallel()
	for start, wantList := range map[string]string{
		"/records?state=blocked&scope=payouts&since=2026-01-01T00:00": "&scope=payouts&since=2026-01-01T00%3A00&state=blocked",
		"/record?scope=payouts&key=a%26b":                             "&state=blocked",
	} {
		o := newOutage(t)
		o.claim("payouts", "a&b", fsm.Claim{AtMostOnce: true})
		o.letLeasesExpire()

		link := linkToRetry.FindStringSubmatch(o.b.Send("GET", apitest.DemoPage+start, nil).Body.String())
		question := o.b.Send("GET", html.UnescapeString(link[1]), nil)
		list := o.b.Send("POST", recordsList, apitest.HiddenFields(question)).Header().Get("Location")
		assert.MustEqual(t, "page after "+start, list, recordsList+"?releasedKey=a%26b&releasedScope=payouts"+wantList)
		wantText(o.b, list, "Lock released.", "payouts / a&b", "Blocked 0", "!Not found", "!The next claim")
		wantText(o.signIn(fakenode.AdminToken), "/backoffice/audit", "Released the lapsed lock of record", "!Deleted record")
	}
}
