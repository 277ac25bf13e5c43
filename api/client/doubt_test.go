package client_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

var errDeclined = errors.New("declined")

// cycle is an error that wraps itself.
type cycle struct{}

func (*cycle) Error() string   { return "the payment failed" }
func (c *cycle) Unwrap() error { return c }

func TestACycleOfErrorsKeepsTheKey(t *testing.T) {
	t.Parallel()
	c, _ := clienttest.New(t)
	failure := new(cycle)
	_, err := client.Once(t.Context(), c, "s", "k", returning(0, failure), client.AtMostOnce())
	assert.Equal(t, "error of Once", err, error(failure))
	found := assert.MustGet(c.Record(t.Context(), types.RecordQuery{Scope: "s", Key: "k"}))
	assert.Equal(t, "state", found.State, "locked")
}

// TestReconcile has one caller after the other. Each finds what the one before has left.
func TestReconcile(t *testing.T) {
	t.Parallel()
	type caller struct {
		atMostOnce    bool
		bank          string // what reconcile finds; "" if the caller has none
		workErr       error
		want          string // the calls, and the value
		wantErr       error
		wantLeaseLeft int64
	}
	for name, callers := range map[string][]caller{
		"no doubt": {{false, "found", nil, "work: charged", nil, 0}},
		"charged before the connection broke": {
			{false, "nothing", io.EOF, "work: ", io.EOF, 60_000},
			{false, "down", nil, "reconcile: ", errDeclined, 60_000},
			{false, "found", nil, "reconcile: found", nil, 0},
			{false, "found", nil, ": found", nil, 0},
		},
		"nothing happened": {
			{false, "nothing", errDeclined, "work: ", errDeclined, 60_000},
			{false, "nothing", errDeclined, "reconcile work: ", errDeclined, 60_000},
			{false, "nothing", nil, "reconcile work: charged", nil, 0},
		},
		"final": {
			{false, "nothing", io.EOF, "work: ", io.EOF, 60_000},
			{false, "refused", nil, "reconcile: ", errDeclined, 0},
		},
		"taken over meanwhile": {
			{false, "nothing", io.EOF, "work: ", io.EOF, 60_000},
			{false, "slow", nil, "reconcile: ", client.ErrInProgress, 60_000},
		},
		"a caller without reconcile": {
			{false, "nothing", io.EOF, "work: ", io.EOF, 60_000},
			{true, "", nil, ": ", client.ErrOutcomeUnknown, 0},
			{false, "", nil, ": ", client.ErrOutcomeUnknown, 0},
			{false, "found", nil, "reconcile: found", nil, 0},
		},
		"from at most once": {
			{true, "", io.EOF, "work: ", io.EOF, 60_000},
			{true, "down", nil, "reconcile: ", errDeclined, 60_000},
			{true, "", nil, ": ", client.ErrOutcomeUnknown, 0},
			{true, "found", nil, "reconcile: found", nil, 0},
			{true, "", nil, ": found", nil, 0},
		},
	} {
		c, clock := clienttest.New(t)
		for i, step := range callers {
			var calls []string
			options := []client.ClaimOption{client.Fingerprint("f"), client.Wait(0)}
			if step.atMostOnce {
				options = append(options, client.AtMostOnce())
			}
			if step.bank != "" {
				options = append(options, client.Reconcile(func(context.Context, *client.Lock) (string, bool, error) {
					calls = append(calls, "reconcile")
					if step.bank == "slow" {
						clock.Advance(time.Hour)
						c.Claim(t.Context(), "s", "k", finds("", nil))
					}
					return "found", step.bank == "found", map[string]error{"down": errDeclined, "refused": client.Final(errDeclined)}[step.bank]
				}))
			}
			value, err := client.Once(t.Context(), c, "s", "k", func(context.Context, *client.Lock) (string, error) {
				calls = append(calls, "work")
				return "charged", step.workErr
			}, options...)
			found, _ := c.Record(t.Context(), types.RecordQuery{Scope: "s", Key: "k"})
			if got := strings.Join(calls, " ") + ": " + value; got != step.want {
				t.Errorf("%s, caller %d: calls and value = %q, want %q", name, i, got, step.want)
			}
			if !errors.Is(err, step.wantErr) {
				t.Errorf("%s, caller %d: error = %v, want %v", name, i, err, step.wantErr)
			}
			if found.State == "absent" {
				t.Errorf("%s, caller %d: state = absent, want a lock or a result", name, i)
			}
			if found.LeaseRemainingMs != step.wantLeaseLeft {
				t.Errorf("%s, caller %d: remaining lease = %d ms, want %d ms", name, i, found.LeaseRemainingMs, step.wantLeaseLeft)
			}
			clock.Advance(time.Minute)
		}
	}
}

func TestClaimWithReconcileTakesOverFromAtMostOnce(t *testing.T) {
	t.Parallel()
	c, clock := clienttest.New(t)
	c.Claim(t.Context(), "s", "k", client.AtMostOnce())
	clock.Advance(time.Hour)
	reconcile := client.Reconcile(func(context.Context, *client.Lock) (int, bool, error) { panic("Claim has called it") })
	if claim, err := c.Claim(t.Context(), "s", "k", reconcile); claim.Lock == nil || !claim.Lock.Takeover() {
		t.Errorf("Claim = %+v, %v; want a lock with a takeover", claim, err)
	}
}

func TestOwnKey(t *testing.T) {
	t.Parallel()
	c, _ := clienttest.New(t)
	other, _ := clienttest.New(t)
	var kept context.Context
	client.Once(t.Context(), c, "s", "k", func(ctx context.Context, _ *client.Lock) (int, error) {
		kept = context.WithoutCancel(ctx)
		if _, err := c.Lock(ctx, "s", "k"); !errors.Is(err, client.ErrReentrant) || !errors.Is(err, client.ErrInProgress) {
			t.Errorf("error of a nested Lock = %v, want ErrReentrant and ErrInProgress", err)
		}
		if _, err := client.Once(t.Context(), c, "s", "k", neverRuns[int], client.Wait(0)); err != client.ErrInProgress {
			t.Errorf("error of a concurrent caller = %v, want exactly ErrInProgress", err)
		}
		return client.Once(ctx, other, "s", "k", func(ctx context.Context, _ *client.Lock) (int, error) {
			return client.Once(ctx, c, "inner", "k", func(ctx context.Context, _ *client.Lock) (int, error) {
				if _, err := client.Once(ctx, c, "s", "k", neverRuns[int]); !errors.Is(err, client.ErrReentrant) {
					t.Errorf("error of a nested Once = %v, want ErrReentrant", err)
				}
				return 7, nil
			})
		})
	})
	if got, err := client.Once(kept, c, "s", "k", neverRuns[int]); got != 7 {
		t.Errorf("Once after the work = %d, %v; want 7", got, err)
	}
}
