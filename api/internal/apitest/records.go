package apitest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/fsm"
)

// HeldName has the JSON fields that name the lock of HoldLock.
var HeldName = `"scope":"s","key":"k","token":"` + codec.TokenText(HeldToken) + `"`

// Operations is the body of a batch.
func Operations(ops ...string) string { return `{"operations":[` + strings.Join(ops, ",") + `]}` }

// NewClaim is ClaimOf as an operation of a batch.
func NewClaim(i int) string { return `{"claim":` + ClaimOf(i) + `}` }

// SendBatch returns the results, and the code of each; "ok" if it has none.
func SendBatch(t *testing.T, s *Server, key string, ops ...string) (results []json.RawMessage, codes string) {
	t.Helper()
	w := CallWithUnknown(t, s, "POST", "/v1/batch", Operations(ops...), AsTenant(key))
	var out struct{ Results []json.RawMessage }
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code != 200 || len(out.Results) != len(ops) {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	for _, r := range out.Results {
		var p struct{ Code string }
		if json.Unmarshal(r, &p); p.Code == "" {
			p.Code = "ok"
		}
		codes += " " + p.Code
	}
	return out.Results, codes[1:]
}

// ClaimOf is the body of a claim of a key of its own.
func ClaimOf(i int) string { return fmt.Sprintf(`{"scope":"s","key":"%d"}`, i) }

// WantQuota checks the fields that tell what is left; "" is for none.
func WantQuota(t testing.TB, w *httptest.ResponseRecorder, policy, left string) {
	t.Helper()
	got := [...]string{FieldOf(w, problem.RateLimitPolicyHeader), FieldOf(w, problem.RateLimitHeader)}
	if want := [...]string{policy, left}; got != want {
		t.Errorf("quota fields %q, want %q", got, want)
	}
}

// FieldOf is the header field of that name, which net/http spells in its own way when a node passes it on.
func FieldOf(w *httptest.ResponseRecorder, name string) string {
	var all []string
	for spelled, values := range w.Header() {
		if strings.EqualFold(spelled, name) {
			all = append(all, values...)
		}
	}
	return strings.Join(all, "\n")
}

// NewKey makes another API key of the tenant of fakenode.New.
func NewKey(n *fakenode.Node, publicID, random string) (secret string) {
	secret, hint := apikey.New(strings.NewReader(strings.Repeat(random, 100)))
	n.Apply(fsm.CreateKey{Tenant: 1, PublicID: publicID, Hash: apikey.Hash(fakenode.KeySecret, secret), Hint: hint})
	return secret
}

// AnonymousSession returns a session of the lock listener without an API key.
func AnonymousSession(t testing.TB, s *Server) *recordapi.LockSession {
	wire, _ := net.Pipe()
	l := s.NewLockSession(t.Context(), wire)
	t.Cleanup(l.Close)
	return l
}

// LockSession returns an authenticated session of the lock listener.
func LockSession(t testing.TB, s *Server, apiKey string) *recordapi.LockSession {
	t.Helper()
	l := AnonymousSession(t, s)
	if p := l.Authenticate(apiKey); p != nil {
		t.Fatal(p)
	}
	return l
}

// LockOp is an operation with the value v and a lease of a minute.
func LockOp(action recordapi.LockAction, key string) recordapi.LockOp {
	return recordapi.LockOp{Action: action, Key: key, Value: "v", LeaseMs: 60_000}
}

// WantLocks applies a batch. want has a word for each result: done, held, free or the code of its problem.
func WantLocks(t *testing.T, l *recordapi.LockSession, want string, ops ...recordapi.LockOp) {
	t.Helper()
	results := make([]recordapi.LockResult, len(ops))
	l.Apply(ops, results)
	if got := LockWords(results); got != want {
		t.Errorf("%+v: got %s, want %s", ops, got, want)
	}
}

// LockWords writes results as WantLocks takes them.
func LockWords(results []recordapi.LockResult) string {
	got := slices.Repeat([]string{"free"}, len(results))
	for i, r := range results {
		switch {
		case r.Problem != nil:
			got[i] = r.Problem.Code
		case r.Done:
			got[i] = "done"
		case r.Held:
			got[i] = "held"
		}
	}
	return strings.Join(got, " ")
}

// LockPair returns a pair whose nodes wait long for a leader, and a session at its follower.
func LockPair(t *testing.T) (*Pair, *recordapi.LockSession) {
	p := NewPair(t, api.FollowersRedirect)
	p.LeaderAPI.Config.LeaderWait, p.FollowerAPI.Config.LeaderWait = time.Minute, time.Minute
	return p, LockSession(t, p.FollowerAPI, p.Key)
}

// RecordBody is the least that each method of /v1/record takes.
func RecordBody(method string) string {
	if method == "PUT" {
		return `{"scope":"s","key":"k","body":1}`
	}
	return `{"scope":"s","key":"k"}`
}

// HeldToken is that of the lock which HoldLock leaves, and HeldResult completes it.
var (
	HeldToken  = fsm.Token{1}
	HeldResult = `{"scope":"s","key":"k","body":1,"token":"` + codec.TokenText(HeldToken) + `"}`
)

// HoldLock locks the key k of the scope s.
func HoldLock(n *fakenode.Node) {
	n.Apply(fsm.Claim{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "k"}, Owner: "o:a", Token: HeldToken, LeaseMs: 60_000, TTLMs: 60_000})
}
