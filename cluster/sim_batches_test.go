package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
)

// simBatch is a request with several calls that has succeeded.
type simBatch struct {
	ops []*simOp
	// steady says that its node led one term throughout. Otherwise, the response may have waited for an entry that was lost.
	steady bool
}

// batch sends several calls as one request. Most are for the given key, and each enters the history by itself.
func (k *simClient) batch(key string) {
	var calls []Call
	for range 2 + k.random.IntN(3) {
		calls = append(calls, k.batchCall(key))
	}
	n := k.target().process.Load()
	if n == nil {
		return
	}
	for _, c := range calls {
		k.cluster.journal.called(c.Command)
	}

	ctx, cancel := context.WithTimeout(context.Background(), k.patience())
	defer cancel()
	began := time.Now()
	term := n.clusterView.readyTerm.Load()
	results, receipt, err := n.Claim(ctx, calls...)
	sent := simBatch{steady: n.IsLeader() && n.clusterView.readyTerm.Load() == term}

	for i, c := range calls {
		o := &simOp{
			client: k.number, command: c.Command, id: propose.RecordOf(c.Command), wait: c.Wait,
			call: began, ret: time.Now(), receipt: receipt, err: err,
		}
		if err == nil {
			o.result = results[i]
		}
		if err == nil && o.result.Outcome == fsm.NotProposed {
			o.err = ErrOverloaded
		}
		if o.result.Outcome == fsm.Granted {
			k.held = append(k.held, simHeld{o.id, c.Command.(fsm.Claim).Owner, o.result.Token})
		}
		k.history.add(o)
		k.learn(o)
		sent.ops = append(sent.ops, o)
	}
	if err == nil {
		k.history.addBatch(sent)
	}
}

// batchCall returns one call of a batch. Its leases are short, and its waits are long enough to use them up.
func (k *simClient) batchCall(key string) Call {
	switch p := k.random.IntN(100); {
	case p < 30 && len(k.held) > 0:
		return Call{Command: k.finishInBatch(k.takeHeld())}
	case p < 35:
		return Call{Command: simComplete(key, simToken())} // holds no lock
	case p < 50:
		key = fmt.Sprint("free ", simUnique.Add(1))
	}
	claim := simClaim(key, fmt.Sprintf("client %d.%d", k.number, simUnique.Add(1)), time.Second)
	claim.Fingerprint = []string{"", "", "f", "g"}[k.random.IntN(4)]
	return Call{Command: claim, Wait: time.Duration(k.random.IntN(2)) * 1500 * time.Millisecond}
}

func (k *simClient) finishInBatch(h simHeld) fsm.Command {
	switch k.random.IntN(3) {
	case 0:
		save := simComplete(h.id.Key, h.token)
		save.TTLMs = 1_000 + k.random.Int64N(2_000)
		return save
	case 1:
		return fsm.Release{ID: h.id, Token: h.token}
	default:
		return fsm.Renew{ID: h.id, Token: h.token, LeaseMs: 1_000 + int64(simUnique.Add(1)%1_000)}
	}
}

func (h *simHistory) addBatch(b simBatch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.batches = append(h.batches, b)
}

// simResponseDelay is how long a leader may take from deciding to responding. Its clock may also run slightly slow.
const simResponseDelay = 100 * time.Millisecond

// checkBatches checks that no batch has used up a lease that it reports, or has waited for its own lock (L5).
func (h *simHistory) checkBatches(t *testing.T, places map[simIdentity][]simPlace) {
	t.Helper()
	// lastEntry returns the entry that has decided a call, or nil if the call is not in the log.
	lastEntry := func(o *simOp) *simEntry {
		found := places[identify(o.command)]
		if len(found) == 0 {
			return nil
		}
		return found[len(found)-1].entry
	}

	for _, b := range h.batches {
		var decided time.Time // a response must wait for the entries that contain its calls
		for _, o := range b.ops {
			if e := lastEntry(o); e != nil && e.at.After(decided) {
				decided = e.at
			}
		}
		for _, o := range b.ops {
			if o.result.Outcome != fsm.Granted && o.result.Outcome != fsm.Renewed {
				continue
			}
			granted := lastEntry(o)
			if granted == nil {
				continue // checkAcknowledged reports that
			}

			halfway := granted.at.Add(time.Duration(o.result.LeaseMs) * time.Millisecond / 2)
			due := slices.MaxFunc([]time.Time{halfway, decided}, time.Time.Compare)
			if b.steady && o.ret.Sub(due) > simResponseDelay {
				t.Errorf("a batch has waited until %v after a lease of %d ms began: %v", o.ret.Sub(granted.at), o.result.LeaseMs, o)
			}
			for _, other := range b.ops {
				_, isClaim := other.command.(fsm.Claim)
				isRival := isClaim && other.id == o.id && o.result.Outcome == fsm.Granted
				if e := lastEntry(other); isRival && e != nil && e.index > granted.index {
					t.Errorf("%v\nhas waited for the lock of its own batch:\n%v", other, o)
				}
			}
		}
	}
}
