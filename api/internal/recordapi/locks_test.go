package recordapi_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestLockBatch(t *testing.T) {
	t.Parallel()
	claim, release, read := apitest.LockOp(recordapi.LockAcquire, "a"), apitest.LockOp(recordapi.LockRelease, "a"), apitest.LockOp(recordapi.LockRead, "a")
	for want, ops := range map[int][]recordapi.LockOp{
		1:   {read, claim},
		2:   {claim, release, claim},
		3:   {claim, apitest.LockOp(recordapi.LockAcquire, "b"), release, read},
		256: slices.Repeat([]recordapi.LockOp{release}, 257),
	} {
		if got := recordapi.LockBatch(ops); got != want {
			t.Errorf("%+v: got %d, want %d", ops, got, want)
		}
	}
}

// TestLocksAfterALostResponse: the leader applies a batch, and the follower does not hear of it.
func TestLocksAfterALostResponse(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ops  []recordapi.LockOp
		want string
		sent int64
	}{
		{[]recordapi.LockOp{apitest.LockOp(recordapi.LockAcquire, "new"), apitest.LockOp(recordapi.LockAcquire, "held")}, "done held", 2},
		{[]recordapi.LockOp{apitest.LockOp(recordapi.LockExtend, "held")}, "done", 2},
		{[]recordapi.LockOp{apitest.LockOp(recordapi.LockRead, "held")}, "held", 2},
		{[]recordapi.LockOp{apitest.LockOp(recordapi.LockExtendBy, "held")}, "outcome_unknown", 1},
		{[]recordapi.LockOp{apitest.LockOp(recordapi.LockDelete, "held")}, "outcome_unknown", 1},
		{[]recordapi.LockOp{apitest.LockOp(recordapi.LockAcquire, "new"), apitest.LockOp(recordapi.LockRelease, "held")}, "outcome_unknown outcome_unknown", 1},
	} {
		p, l := apitest.LockPair(t)
		apitest.WantLocks(t, apitest.LockSession(t, p.LeaderAPI, p.Key), "done", apitest.LockOp(recordapi.LockAcquire, "held"))
		var sent atomic.Int64
		p.BeforeAnswer = func(_ http.ResponseWriter, r *http.Request) bool {
			if sent.Add(1) == 1 {
				p.LeaderAPI.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			return true
		}
		if apitest.WantLocks(t, l, c.want, c.ops...); sent.Load() != c.sent {
			t.Errorf("%+v was sent %d times, want %d", c.ops, sent.Load(), c.sent)
		}
	}
}

// TestLocksWhenTheLeaderFails: a client gets the same at the leader and at a follower.
func TestLocksWhenTheLeaderFails(t *testing.T) {
	t.Parallel()
	claim, release := apitest.LockOp(recordapi.LockAcquire, "new"), apitest.LockOp(recordapi.LockRelease, "held")
	unknown, full := cluster.ErrOutcomeUnknown, cluster.ErrStorageFull
	for _, c := range []struct {
		failure []error
		ops     []recordapi.LockOp
		want    string
	}{
		{[]error{full}, []recordapi.LockOp{claim}, "storage_full"},
		{[]error{full}, []recordapi.LockOp{claim, release}, "storage_full done"},
		{[]error{cluster.ErrNotLeader}, []recordapi.LockOp{release}, "done"},
		{[]error{unknown}, []recordapi.LockOp{release}, "outcome_unknown"},
		{[]error{unknown}, []recordapi.LockOp{claim}, "done"},
		{[]error{unknown, full}, []recordapi.LockOp{claim, apitest.LockOp(recordapi.LockExtend, "held")}, "outcome_unknown done"},
	} {
		for _, atLeader := range []bool{true, false} {
			p, l := apitest.LockPair(t)
			if atLeader {
				l = apitest.LockSession(t, p.LeaderAPI, p.Key)
			}
			p.Leader.Failure = append([]error{nil}, c.failure...)
			apitest.WantLocks(t, l, "done", apitest.LockOp(recordapi.LockAcquire, "held"))
			apitest.WantLocks(t, l, c.want, c.ops...)
		}
	}
}

func TestLocksWithoutALeader(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.ShortenLeaderWait()
	l := apitest.LockSession(t, s, key)
	for action, want := range map[recordapi.LockAction]string{recordapi.LockAcquire: "outcome_unknown", recordapi.LockRead: "no_leader"} {
		n.Failure = append([]error{cluster.ErrOutcomeUnknown}, fakenode.Unavailable...)
		apitest.WantLocks(t, l, want, apitest.LockOp(action, "k"))
	}
	n.Follow(nil)
	apitest.WantLocks(t, l, "no_leader", apitest.LockOp(recordapi.LockAcquire, "k"))
	l.Authenticate("wrong") // the client's fault
	if got := apitest.Counted(t, s, "syllecta_lock_listener_failures_total"); got != 3 {
		t.Errorf("%v failures were counted, want 3", got)
	}
}

func TestLocksUnderAPlan(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	l := apitest.LockSession(t, apitest.NewServer(t, n, nil), key)
	n.SetPlan(fsm.Plan{Name: "small", RequestsPerSecond: 1, MonthlyClaims: 3, MaxTTLMs: 1_000})
	apitest.WantLocks(t, l, "done done rate_limited", apitest.LockOp(recordapi.LockAcquire, "a"), apitest.LockOp(recordapi.LockAcquire, "b"), apitest.LockOp(recordapi.LockAcquire, "c"))
	apitest.WantLocks(t, l, "rate_limited done", apitest.LockOp(recordapi.LockAcquire, "c"), apitest.LockOp(recordapi.LockRelease, "a"))
	n.Advance(59 * time.Second)
	apitest.WantLocks(t, l, "held done usage_limit_exceeded", apitest.LockOp(recordapi.LockAcquire, "b"), apitest.LockOp(recordapi.LockAcquire, "c"), apitest.LockOp(recordapi.LockAcquire, "d"))
}

func TestLockSessionAuthenticates(t *testing.T) {
	t.Parallel()
	leader, key := fakenode.New(t, "n1")
	reader, hint := apikey.New(strings.NewReader(strings.Repeat("r", 64)))
	leader.Apply(fsm.CreateKey{Tenant: 1, PublicID: "key_2", Hash: apikey.Hash(fakenode.KeySecret, reader), Hint: hint, Scopes: fsm.ScopeRecordsRead})
	n, _ := fakenode.New(t, "n2")
	n.Follow(nil)
	n.Latest = leader.Machine // only the leader knows the reader's key
	s := apitest.NewServer(t, n, func(c *api.Config) { c.FailedAuthPerSecond, c.RequestsPerAddress = 1, 5 })
	l := apitest.AnonymousSession(t, s)
	for _, c := range []struct {
		key  string
		want *problem.Kind
	}{
		{reader, problem.Forbidden}, {fakenode.AdminToken, problem.InvalidAPIKey}, {"", problem.InvalidAPIKey}, {key + " ", problem.InvalidAPIKey}, {"a", problem.InvalidAPIKey},
		{"b", problem.InvalidAPIKey}, {"c", problem.RateLimited},
	} {
		if p := l.Authenticate(c.key); p == nil || p.Code != c.want.Code {
			t.Errorf("Authenticate(%q) = %v, want %s", c.key, p, c.want.Code)
		}
		assert.Equal(t, "KeyIsGood after the refused key "+c.key, l.KeyIsGood(), false)
	}
	n.Lead()
	apitest.WantLocks(t, l, "invalid_api_key", apitest.LockOp(recordapi.LockRead, "k"))
	l = apitest.LockSession(t, s, key)
	apitest.WantLocks(t, l, "free", apitest.LockOp(recordapi.LockRead, "k"))
	apitest.WantLocks(t, l, "rate_limited", apitest.LockOp(recordapi.LockRead, "k")) // the address has sent ten requests
}

func TestLocksRouteIsForNodes(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	for _, s := range []*apitest.Server{p.LeaderAPI, p.FollowerAPI} {
		r, w := httptest.NewRequest("POST", recordapi.LocksPath, strings.NewReader(`[{"action":0,"key":"k"}]`)), httptest.NewRecorder()
		r.Header = http.Header{"Authorization": {"Bearer " + p.Key}, apitest.HopsHeader: {"1"}, apitest.RequestIDHeader: {rand.Text()}}
		s.ServeHTTP(w, r)
		apitest.WantProblem(t, w, problem.NotFound)
	}
	for _, body := range []string{`[]`, `{`, `[{"action":99,"key":"k"}]`, `[{"key":""}]`, `[{"key":"k"},{"action":5,"key":"k"}]`, `[{"key":"k","scope":"s"}]`} {
		if recordapi.ReadLockOps([]byte(body), new([]recordapi.LockOp)) == nil {
			t.Errorf("%s is accepted", body)
		}
	}
}

// TestReleaseLeavesALeaderThatHangs: the commands of all other locks on the connection wait behind the release, while their leases run.
func TestReleaseLeavesALeaderThatHangs(t *testing.T) {
	t.Parallel()
	p, l := apitest.LockPair(t)
	p.BeforeAnswer = func(_ http.ResponseWriter, r *http.Request) bool {
		io.Copy(io.Discard, r.Body) // or the server would not notice that the follower has left
		p.Follower.Follow(&cluster.Peer{ID: "next"})
		<-r.Context().Done()
		return false
	}
	var log bytes.Buffer
	p.FollowerAPI.Config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	apitest.WantLocks(t, l, "outcome_unknown", apitest.LockOp(recordapi.LockRelease, "k"))
	if !strings.Contains(log.String(), "the leader has changed") {
		t.Errorf("the wait ended with %s", &log)
	}
}
