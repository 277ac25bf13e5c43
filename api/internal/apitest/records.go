package apitest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/fsm"
)

// HeldName identifies the lock that HoldLock creates. It holds the JSON fields scope, key and token, without the enclosing
// braces.
var HeldName = `"scope":"s","key":"k","token":"` + codec.TokenText(HeldToken) + `"`

// Operations returns the body of a batch with these operations.
func Operations(ops ...string) string { return `{"operations":[` + strings.Join(ops, ",") + `]}` }

// NewClaim returns ClaimOf(i) as an operation of a batch.
func NewClaim(i int) string { return `{"claim":` + ClaimOf(i) + `}` }

// SendBatch sends a batch with an API key. It returns the response to each operation, and a string with one code for each
// response, separated by spaces. The code is that of the response's problem, or "ok" if the operation succeeded.
func SendBatch(t *testing.T, s *Server, key string, ops ...string) (results []json.RawMessage, codes string) {
	t.Helper()
	w := CallWithUnknown(t, s, "POST", "/v1/batch", Operations(ops...), AsTenant(key))
	var out struct{ Results []json.RawMessage }
	mustDecode(t, "POST /v1/batch", w, 200, &out)
	if len(out.Results) != len(ops) {
		t.Fatalf("POST /v1/batch: got %d results, want %d; body: %s", len(out.Results), len(ops), w.Body)
	}

	var all []string
	for _, r := range out.Results {
		var p struct{ Code string }
		json.Unmarshal(r, &p)
		all = append(all, cmp.Or(p.Code, "ok"))
	}
	return out.Results, strings.Join(all, " ")
}

// ClaimOf returns the body of a claim in the scope "s". The key is the number i.
func ClaimOf(i int) string { return fmt.Sprintf(`{"scope":"s","key":"%d"}`, i) }

// WantQuota checks the headers that state a limit (policy) and the remaining quota (left). "" means that the header is absent.
func WantQuota(t testing.TB, w *httptest.ResponseRecorder, policy, left string) {
	t.Helper()
	if got := FieldOf(w, problem.RateLimitPolicyHeader); got != policy {
		t.Errorf("%s = %q, want %q", problem.RateLimitPolicyHeader, got, policy)
	}
	if got := FieldOf(w, problem.RateLimitHeader); got != left {
		t.Errorf("%s = %q, want %q", problem.RateLimitHeader, got, left)
	}
}

// FieldOf returns the values of a response header, one on each line. It ignores the case of the name, because net/http
// canonicalises names when a node forwards a response.
func FieldOf(w *httptest.ResponseRecorder, name string) string {
	var all []string
	for spelled, values := range w.Header() {
		if strings.EqualFold(spelled, name) {
			all = append(all, values...)
		}
	}
	return strings.Join(all, "\n")
}

// NewKey creates another API key for the tenant that fakenode.New has created. The key's secret is derived from the
// parameter random.
func NewKey(n *fakenode.Node, publicID, random string) (secret string) {
	randomness := strings.NewReader(strings.Repeat(random, 100))
	secret, hint := apikey.New(randomness)
	n.Apply(fsm.CreateKey{Tenant: 1, PublicID: publicID, Hash: apikey.Hash(fakenode.KeySecret, secret), Hint: hint})
	return secret
}

// AnonymousSession returns an unauthenticated session of the Redis-compatible endpoint.
func AnonymousSession(t testing.TB, s *Server) *recordapi.LockSession {
	wire, _ := net.Pipe()
	l := s.NewLockSession(t.Context(), wire)
	t.Cleanup(l.Close)
	return l
}

// LockSession returns an authenticated session of the Redis-compatible endpoint.
func LockSession(t testing.TB, s *Server, apiKey string) *recordapi.LockSession {
	t.Helper()
	l := AnonymousSession(t, s)
	if p := l.Authenticate(apiKey); p != nil {
		t.Fatalf("Authenticate = %v, want no problem", p)
	}
	return l
}

// LockOp returns an operation on a key, with the value "v" and a lease of a minute.
func LockOp(action recordapi.LockAction, key string) recordapi.LockOp {
	return recordapi.LockOp{Action: action, Key: key, Value: "v", LeaseMs: 60_000}
}

// WantLocks applies the operations as one batch, and checks the results. want has one word for each result: done, held,
// free, or the code of the result's problem.
func WantLocks(t *testing.T, l *recordapi.LockSession, want string, ops ...recordapi.LockOp) {
	t.Helper()
	results := make([]recordapi.LockResult, len(ops))
	l.Apply(ops, results)
	if got := LockWords(results); got != want {
		t.Errorf("results = %q, want %q; operations: %+v", got, want, ops)
	}
}

// LockWords formats results in the words that WantLocks expects.
func LockWords(results []recordapi.LockResult) string {
	words := make([]string, len(results))
	for i, r := range results {
		switch {
		case r.Problem != nil:
			words[i] = r.Problem.Code
		case r.Done:
			words[i] = "done"
		case r.Held:
			words[i] = "held"
		default:
			words[i] = "free"
		}
	}
	return strings.Join(words, " ")
}

// LockPair returns a leader and a follower, and a LockSession on the follower.
func LockPair(t *testing.T) (*Pair, *recordapi.LockSession) {
	p := NewPair(t, api.FollowersRedirect)
	return p, LockSession(t, p.FollowerAPI, p.Key)
}

// RecordBody returns a minimal body for a request to /v1/record with the given method.
func RecordBody(method string) string {
	if method == "PUT" {
		return `{"scope":"s","key":"k","body":1}`
	}
	return `{"scope":"s","key":"k"}`
}

// HeldToken is the token of the lock that HoldLock creates. HeldResult is the body of a request that completes the locked
// record.
var (
	HeldToken  = fsm.Token{1}
	HeldResult = `{"scope":"s","key":"k","body":1,"token":"` + codec.TokenText(HeldToken) + `"}`
)

// HoldLock locks the key "k" in the scope "s" for a minute. The lock's token is HeldToken.
func HoldLock(n *fakenode.Node) {
	id := fsm.RecordID{Tenant: 1, Scope: "s", Key: "k"}
	n.Apply(fsm.Claim{ID: id, Owner: "o:a", Token: HeldToken, LeaseMs: 60_000, TTLMs: 60_000})
}
