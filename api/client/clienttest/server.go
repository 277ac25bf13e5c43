package clienttest

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// The defaults of a node.
const (
	defaultLeaseMs    = 60_000
	defaultTTLSeconds = 86_400
)

const (
	// unnamed begins the owner of a claim that names none. No client can name it, because it is a control character.
	unnamed = "\x00"
	// absent stands for a scope or key that the request leaves out. An empty one is another problem.
	absent  = "\x00absent"
	crashed = "the test has simulated a crash of this holder"
)

// server turns requests into commands of the state machine. Package api does that for a node, but would bring Raft into the
// user's tests.
type server struct {
	mu      sync.Mutex
	machine *fsm.Machine
	now     time.Time
	changed chan struct{} // closed when a claim that waits should ask again

	crash    CrashPoint           // the one that has yet to happen
	dead     map[fsm.Token]bool   // the holders that have crashed
	gone     map[uint64]bool      // the fences of those, and of the holders that have given up
	holders  map[uint64]string    // the goroutine of each fence, until its holder stops
	skipping map[string]bool      // the owners that have called SkipWait
	waiters  map[string]time.Time // the time that each owner has last seen; nil if waits go by the time of the process

	realWaits bool                             // no wait for a live holder ends early
	logf      func(format string, args ...any) // nil once the test has ended
}

// fields are those of all requests.
type fields struct {
	types.Claim
	Token         string
	Status        int64
	Headers, Body json.RawMessage
	IfState       string
	NewAttempt    bool
	Declined      bool
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		defer r.Body.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := httptest.NewRecorder()
	out, err := s.serve(r)
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		w.Code, out = refusal.Status, refusal.Problem
	} else if err != nil {
		return nil, err
	}
	body, verbatim := out.([]byte)
	if !verbatim {
		if body, err = json.Marshal(out); err != nil {
			return nil, err
		}
	}
	w.Body.Write(body)
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

func (s *server) serve(r *http.Request) (any, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	action, found := strings.CutPrefix(r.URL.Path, "/v1/record")
	if !found || action == "s" {
		return nil, problem(http.StatusNotFound, "not_found", "clienttest serves only the requests about one record")
	}
	in, err := readFields(r)
	if err != nil {
		return nil, err
	}
	id := fsm.RecordID{Tenant: 1, Scope: in.Scope, Key: in.Key}
	var token fsm.Token
	decoded, err := hex.DecodeString(in.Token)
	if copy(token[:], decoded); err != nil {
		return nil, invalid("token is not one that a claim has returned")
	}
	if action != "" && in.Token == "" {
		return nil, problem(http.StatusBadRequest, "missing_field", "token is missing")
	}
	leaseMs, ttlMs := *cmp.Or(in.LockMs, new(int64(defaultLeaseMs))), cmp.Or(in.TTLSeconds, defaultTTLSeconds)*1_000

	if s.dead[token] || r.Method == http.MethodPut && s.crashes(BeforeSave, id, token) {
		return nil, problem(http.StatusConflict, "lock_lost", crashed)
	}

	switch r.Method + action {
	case http.MethodPost:
		rand.Read(token[:]) // never fails
		claim := fsm.Claim{ID: id, Owner: cmp.Or(in.Owner, unnamed+rand.Text()), Token: token, LeaseMs: leaseMs, TTLMs: ttlMs, Fingerprint: in.Fingerprint}
		if _, known := s.waiters[claim.Owner]; !known && s.waiters != nil {
			s.waiters[claim.Owner] = s.now
		}
		return s.claim(r.Context(), claim, time.Duration(in.WaitMs)*time.Millisecond)
	case http.MethodPut:
		complete := fsm.Complete{
			ID: id, Token: token, Status: uint16(in.Status), Headers: in.Headers, Body: in.Body, TTLMs: ttlMs, InheritTTL: in.TTLSeconds == 0,
		}
		if state, ok := fsm.ParseState(in.IfState); ok {
			complete.IfState = &state
		}
		result, err := s.apply(complete)
		return types.Completed{OK: true, ExpiresAt: types.TimeOf(result.ExpiresAtMs)}, err
	case http.MethodPost + "/renew":
		result, err := s.apply(fsm.Renew{ID: id, Token: token, LeaseMs: leaseMs, KeepLease: in.LockMs == nil, NewAttempt: in.NewAttempt, Declined: in.Declined})
		if err == nil && in.LockMs != nil { // the client names a lease in a renewal only when it gives up
			s.noteGone(id)
		}
		return types.RenewedLock{OK: true, LeaseMs: result.LeaseMs}, err
	case http.MethodPost + "/release":
		_, err := s.apply(fsm.Release{ID: id, Token: token})
		return types.Done{OK: true}, err
	case http.MethodDelete:
		state, _ := fsm.ParseState(in.IfState)
		if in.IfState != "" && state == fsm.StateAbsent {
			return nil, invalid("ifState is none of locked, lapsed, completed")
		}
		result, err := s.apply(fsm.Delete{ID: id, IfState: state})
		return types.Deleted{OK: true, Existed: result.Existed}, err
	default:
		return s.read(id)
	}
}

// readFields fills in the defaults of a result, and checks the limits.
func readFields(r *http.Request) (in fields, err error) {
	in = fields{Status: http.StatusOK, Headers: []byte("{}"), Body: []byte("null")}
	in.Scope, in.Key = absent, absent
	for name, field := range map[string]*string{"scope": &in.Scope, "key": &in.Key, "ifState": &in.IfState} {
		if query := r.URL.Query(); query.Has(name) {
			*field = query.Get(name)
		}
	}
	if r.ContentLength > 0 {
		err = json.NewDecoder(r.Body).Decode(&in)
	}
	if err != nil {
		return in, invalid(err.Error())
	}
	return in, in.check()
}

// claimResult has the zero values that a node writes, too.
type claimResult struct {
	types.ClaimResult
	Locked  bool   `json:"locked"`
	LeaseMs *int64 `json:"leaseMs,omitzero"`
}

// claim gives up s.mu while it waits.
func (s *server) claim(ctx context.Context, claim fsm.Claim, wait time.Duration) (any, error) {
	if _, inBubble := goroutine(); !inBubble && s.skipping[claim.Owner] {
		wait = min(wait, grace) // so that the client calls SkipWait again
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for ctx.Err() == nil {
		r, err := s.apply(claim)
		out := types.ClaimResult{RetryAfterMs: r.RetryAfterMs, LeaseRemainingMs: r.LeaseRemainingMs, Fingerprint: r.Fingerprint}
		switch {
		case r.Outcome == fsm.Cached:
			s.machine.Load(&r.Record) // a result omits a large content; the record stays while s.mu is held
			return withRecord(types.ClaimResult{Cached: true}, &r.Record)
		case r.Outcome == fsm.Granted && s.crashes(BeforeWork, claim.ID, r.Token):
			return nil, problem(http.StatusConflict, "crashed", crashed)
		case r.Outcome == fsm.Granted:
			s.holders[r.Fence] = "" // a client behind another transport never calls Holds
			out.Token, out.Fence = hex.EncodeToString(r.Token[:]), r.Fence
			out.Takeover, out.EarlierAttemptAt, out.SoleOwner = r.Takeover(), types.TimeOf(r.EarlierAttemptMs), r.SoleOwner
			if r.Attempt > 1 {
				out.Takeovers = new(int64(r.Attempt) - 1)
			}
			if r.Fingerprint != "" {
				out.EarlierDeclined = &r.EarlierDeclined
			}
			return claimResult{ClaimResult: out, Locked: true, LeaseMs: &r.LeaseMs}, nil
		case err != nil, waiting.Err() != nil, s.canSkip(claim):
			return claimResult{ClaimResult: out}, err
		}
		s.await(waiting)
	}
	return nil, ctx.Err()
}

func (s *server) read(id fsm.RecordID) (any, error) {
	v := s.machine.ViewAt(id, s.now.UnixMilli())
	out := types.RecordState{
		Cached: v.State == fsm.StateCompleted, State: v.State.String(), ExpiresAt: types.TimeOf(v.ExpiresAtMs),
		Fingerprint: v.Fingerprint, LeaseRemainingMs: v.LeaseRemainingMs,
	}
	if out.Cached {
		v.Owner, v.Fence, v.Attempt, v.Earlier = string(v.Record.Owner), v.Record.Fence, v.Record.Attempt, v.Record.Earlier
	}
	if v.Attempt > 0 {
		out.Fence, out.Takeovers = v.Fence, new(int64(v.Attempt)-1)
	}
	out.Owner = namedOwner(v.Owner)
	if v.Earlier != "" {
		owner, fence, dateMs := v.Earlier.Fields()
		out.EarlierHolder = &types.Holder{Owner: namedOwner(owner), Fence: fence, LockedAt: types.TimeOf(dateMs)}
	}
	if out.Cached {
		return withRecord(out, &v.Record)
	}
	return out, nil
}

// namedOwner returns the owner that a claim named, or "" if it named none.
func namedOwner(stored string) string {
	if strings.HasPrefix(stored, unnamed) {
		return ""
	}
	return stored
}

// apply returns a problem if the state machine refuses the command.
func (s *server) apply(cmd fsm.Command) (fsm.Result, error) {
	_, results, err := s.machine.Apply(s.machine.Index()+1, 1, fsm.EncodeEntry(s.now.UnixMilli(), fsm.BatchID{}, fsm.Encode(cmd)))
	if err != nil {
		return fsm.Result{}, invalid("a field is outside its limits: " + err.Error())
	}
	switch results[0].Outcome {
	case fsm.LockLost:
		err = problem(http.StatusConflict, "lock_lost", "the token holds no lock on this record")
	case fsm.AlreadyCompleted:
		err = problem(http.StatusConflict, "already_completed", "the record is completed with another value")
	case fsm.Conflict:
		err = problem(http.StatusConflict, "conflict", "the record is in another state")
	case fsm.FingerprintMismatch:
		err = &client.Error{Problem: types.Problem{
			Status: http.StatusUnprocessableEntity, Code: "fingerprint_mismatch", Detail: "the record belongs to a request with another fingerprint",
			State: results[0].State.String(), Fingerprint: results[0].Fingerprint,
		}}
	case fsm.Stored, fsm.OK, fsm.Deleted:
		s.wake()
	}
	return results[0], err
}

func (s *server) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// withRecord encodes a response with a saved result. It keeps every byte of the headers and the body, which json.Marshal would
// reformat.
func withRecord(response any, r *fsm.Record) ([]byte, error) {
	outer, err := json.Marshal(response)
	if err != nil {
		return nil, err
	}
	rest, err := json.Marshal(struct {
		Status      uint16     `json:"status"`
		Fingerprint string     `json:"fingerprint,omitzero"`
		CreatedAt   types.Time `json:"createdAt"`
		ExpiresAt   types.Time `json:"expiresAt"`
	}{r.Status, r.Fingerprint, types.TimeOf(r.CreatedAtMs), types.TimeOf(r.ExpiresAtMs)})
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `{"record":{"headers":%s,"body":%s,%s,%s`, r.Headers, r.Body, rest[1:], outer[1:]), nil
}

func problem(status int, code, detail string) error {
	return &client.Error{Problem: types.Problem{Status: status, Code: code, Detail: detail}}
}

func invalid(detail string) error { return problem(http.StatusBadRequest, "invalid_field", detail) }
