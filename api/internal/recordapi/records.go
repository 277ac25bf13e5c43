package recordapi

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// Header fields, in the canonical form of net/http.
const (
	idempotencyKeyHeader = "Idempotency-Key"
	staleHeader          = "Syllecta-Stale-Ms"
)

// replayed is shared by all responses: net/http only reads it.
var replayed = []string{"true"}

// claimRecord claims the lock of a record. The response has the lock, the saved result, or the time after which to try again.
func claimRecord(ctx context.Context, req *request, in types.Claim) (*types.ClaimResult, error) {
	if err := req.nameRecord(in.Scope, &in.Key); err != nil {
		return nil, err
	}
	r, err := req.claim(ctx, &in)
	if err != nil {
		return nil, err
	}
	switch r.Outcome {
	case fsm.Granted:
		req.http.SetOutcome("granted")
	case fsm.Cached:
		req.http.SetOutcome("cached")
		req.http.ResponseHeader()["Idempotent-Replayed"] = replayed
	case fsm.InProgress:
		if prefersStrict(req.http.HTTP().Header) {
			req.http.ResponseHeader()["Preference-Applied"] = []string{preferStrict}
			return nil, problem.OfResult(r, req.Now())
		}
		req.http.SetOutcome("in_progress")
		req.http.ResponseHeader()["Retry-After"] = []string{problem.WholeSeconds(time.Duration(r.RetryAfterMs) * time.Millisecond)}
	}
	out := req.claimResultOf(r)
	return &out, nil
}

// claimRecords makes many claims at once. Each gets the response that it would get by itself, up to 8 MiB of saved bodies in all.
func claimRecords(ctx context.Context, req *request, in types.ClaimBatch) (*types.ClaimBatchResult, error) {
	return req.claimAll(ctx, in.Records)
}

// completeRecord saves the result of the work, and ends the lock. Saving the same result again succeeds; another one is refused.
func completeRecord(ctx context.Context, req *request, in types.Completion) (*types.Completed, error) {
	if err := req.http.EnterTenant(ctx); err != nil {
		return nil, err
	}
	if err := req.nameRecord(in.Scope, &in.Key); err != nil {
		return nil, err
	}
	r, err := req.save(ctx, &in)
	if err != nil {
		return nil, err
	}
	return &types.Completed{OK: true, ExpiresAt: types.TimeOf(r.ExpiresAtMs)}, nil
}

// readRecord reads a record, and changes nothing.
func readRecord(ctx context.Context, req *request, in types.RecordQuery) (*types.RecordState, error) {
	if err := req.http.EnterTenant(ctx); err != nil {
		return nil, err
	}
	if err := req.nameRecord(in.Scope, &in.Key); err != nil {
		return nil, err
	}
	view, age, err := req.read(ctx, &in)
	if err != nil {
		return nil, err
	}
	if in.Consistency != "" {
		req.http.ResponseHeader()[staleHeader] = []string{strconv.FormatInt(int64((age+time.Millisecond-1)/time.Millisecond), 10)}
	}
	req.http.SetOutcome(view.State.String())
	return recordStateOf(&view), nil
}

// deleteRecord deletes a record with its lock. The next claim begins anew.
func deleteRecord(ctx context.Context, req *request, in types.RecordName) (*types.Deleted, error) {
	if err := req.http.EnterTenant(ctx); err != nil {
		return nil, err
	}
	if err := req.nameRecord(in.Scope, &in.Key); err != nil {
		return nil, err
	}
	r, err := req.changeRecord(ctx, req.deletion(&in))
	if err != nil {
		return nil, err
	}
	return &types.Deleted{OK: true, Existed: r.Existed}, nil
}

// renewLock begins a new lease, for work that takes longer.
func renewLock(ctx context.Context, req *request, in types.HeldLock) (*types.RenewedLock, error) {
	if err := req.heldLock(&in); err != nil {
		return nil, err
	}
	r, err := req.changeRecord(ctx, req.renewal(&in))
	if err != nil {
		return nil, err
	}
	return &types.RenewedLock{OK: true, LeaseMs: r.LeaseMs}, nil
}

// releaseLock gives a lock back without a result, so that another client can do the work at once.
func releaseLock(ctx context.Context, req *request, in types.HeldLock) (*types.Done, error) {
	if err := req.heldLock(&in); err != nil {
		return nil, err
	}
	if _, err := req.changeRecord(ctx, req.release(&in)); err != nil {
		return nil, err
	}
	return &types.Done{OK: true}, nil
}

// heldLock checks what the tags of a held lock cannot say, and names its record.
func (req *request) heldLock(in *types.HeldLock) error {
	if p := badLease(in); p != nil {
		return p
	}
	return req.nameRecord(in.Scope, &in.Key)
}

func badLease(in *types.HeldLock) *problem.Problem {
	if in.LockMs != nil && !codec.ValidLease(*in.LockMs) {
		return problem.InvalidField.New("lockMs %s", codec.LeaseFault)
	}
	return nil
}

// nameRecord checks that the request names a record. The key may also come in a header, but not two different ones.
func (req *request) nameRecord(scope string, key *string) error {
	headerKey, p := idempotencyKey(req.http.HTTP().Header)
	*key = cmp.Or(*key, headerKey)
	switch p = cmp.Or(p, unnamed(scope, *key)); {
	case p != nil:
		return p
	case headerKey != "" && headerKey != *key:
		return problem.InvalidField.New("key differs from the Idempotency-Key header")
	}
	return nil
}

func unnamed(scope, key string) *problem.Problem {
	switch {
	case scope == "":
		return problem.MissingField.New("scope is missing")
	case key == "":
		return problem.MissingField.New("key is missing")
	}
	return nil
}

// idempotencyKey returns the Idempotency-Key header: an RFC 9651 string in quotes, or the bare key as many clients send it. It
// is "" if there is none.
func idempotencyKey(h http.Header) (string, *problem.Problem) {
	values := h[idempotencyKeyHeader]
	if len(values) == 0 {
		return "", nil
	}
	if len(values) > 1 {
		return "", problem.InvalidField.New("the Idempotency-Key header is given twice")
	}
	key := values[0]
	if strings.HasPrefix(key, `"`) {
		var ok bool
		if key, ok = unquoteField(key); !ok {
			return "", problem.InvalidField.New("the Idempotency-Key header is not a quoted string as in RFC 9651")
		}
	}
	if fault := codec.TextFault(key, fsm.MaxKeyBytes); fault != "" {
		return "", problem.InvalidField.New("the Idempotency-Key header %s", fault)
	}
	return key, nil
}

// unquoteField decodes an RFC 9651 string: printable ASCII in quotes, in which \" and \\ are the only escapes.
func unquoteField(s string) (string, bool) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch c := s[i]; {
		case c == '"':
			return b.String(), i == len(s)-1
		case c == '\\':
			if i++; i == len(s) || s[i] != '"' && s[i] != '\\' {
				return "", false
			}
			b.WriteByte(s[i])
		case c < 0x20 || c > 0x7e:
			return "", false
		default:
			b.WriteByte(c)
		}
	}
	return "", false
}

// preferStrict is the preference (RFC 7240) for 409 instead of 200 while another client holds the lock.
const preferStrict = "handling=strict"

// prefersStrict reports whether a Prefer header asks for it. As the RFC has it, the first of two counts.
func prefersStrict(h http.Header) bool {
	for _, line := range h["Prefer"] {
		for preference := range strings.SplitSeq(line, ",") {
			preference, _, _ = strings.Cut(preference, ";")
			name, value, _ := strings.Cut(preference, "=")
			if strings.EqualFold(strings.TrimSpace(name), "handling") {
				return strings.EqualFold(strings.Trim(strings.TrimSpace(value), `"`), "strict")
			}
		}
	}
	return false
}

// claimResultOf converts the result of a claim that was not refused.
func (c *caller) claimResultOf(r *fsm.Result) types.ClaimResult {
	switch r.Outcome {
	case fsm.Granted:
		out := types.ClaimResult{
			Locked: true, Token: codec.TokenText(r.Token), Fence: r.Fence, LeaseMs: r.LeaseMs, Takeover: r.Takeover(), Fingerprint: r.Fingerprint,
			EarlierAttemptAt: types.TimeOf(r.EarlierAttemptMs), SoleOwner: r.SoleOwner,
		}
		// Level 1 stores no count, so each of its takeovers looks like the first. A client could then release another holder's lock.
		if r.Attempt > 1 && c.Node().Directory().HasLevel(fsm.Level5) {
			out.Takeovers = takeoversOf(r.Attempt)
		}
		if r.Fingerprint != "" && out.Takeover != nil && c.Node().Directory().HasLevel(fsm.Level7) {
			out.EarlierDeclined = new(r.EarlierDeclined)
		}
		return out
	case fsm.Cached:
		return types.ClaimResult{Cached: true, Record: recordOf(&r.Record)}
	default:
		return types.ClaimResult{RetryAfterMs: r.RetryAfterMs, LeaseRemainingMs: r.LeaseRemainingMs, Fingerprint: r.Fingerprint}
	}
}

// recordOf converts a saved result. Headers and Body are the bytes that the client has saved.
func recordOf(r *fsm.Record) *types.Record {
	return &types.Record{
		Status: int64(r.Status), Headers: r.Headers, Body: r.Body, Fingerprint: r.Fingerprint,
		CreatedAt: types.TimeOf(r.CreatedAtMs), ExpiresAt: types.TimeOf(r.ExpiresAtMs),
	}
}

func recordStateOf(v *fsm.View) *types.RecordState {
	out := &types.RecordState{
		State: v.State.String(), Fingerprint: v.Fingerprint, LeaseRemainingMs: v.LeaseRemainingMs, ExpiresAt: types.TimeOf(v.ExpiresAtMs),
		Owner: ownerOf(v.Owner), Fence: v.Fence, Takeovers: takeoversOf(v.Attempt), EarlierHolder: holderOf(v.Earlier),
	}
	if v.State == fsm.StateCompleted {
		out.Cached, out.Record = true, recordOf(&v.Record)
		out.Owner, out.Fence, out.Takeovers = ownerOf(string(v.Record.Owner)), v.Record.Fence, takeoversOf(v.Record.Attempt)
		out.EarlierHolder = holderOf(v.Record.Earlier)
	}
	return out
}

// ownerOf returns the owner that a client named, or "" if it named none.
func ownerOf(stored string) string {
	if owner, named := strings.CutPrefix(stored, namedOwner); named {
		return owner
	}
	return ""
}

// holderOf returns nil for a holder that is unknown.
func holderOf(h fsm.Holder) *types.Holder {
	if h == "" {
		return nil
	}
	owner, fence, dateMs := h.Fields()
	return &types.Holder{Owner: ownerOf(owner), Fence: fence, LockedAt: types.TimeOf(dateMs)}
}

// takeoversOf returns how often the lock of an attempt was taken over before, or nil if that is unknown.
func takeoversOf(attempt uint16) *int64 {
	if attempt == 0 {
		return nil
	}
	return new(int64(attempt) - 1)
}
