package propose

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// bench is a proposer on a state machine without raft between them: a test commits an entry when it wants to.
type bench struct {
	t     testing.TB
	p     *Proposer
	m     *fsm.Machine
	index uint64
	sizes []int // calls in each entry committed
}

func newBench(t testing.TB) *bench {
	b := &bench{t: t, m: fsm.New(fsm.Config{HashSeed: maphash.MakeSeed()})}
	unread, start := prometheus.NewHistogram(prometheus.HistogramOpts{}), time.Now()
	b.p = New(Config{
		NowMs: func() int64 { return start.Add(time.Since(start)).UnixMilli() }, Machine: func() *fsm.Machine { return b.m },
		CheckLevel: func(uint32) error { return nil }, BatchCalls: unread, CommitSeconds: unread,
		Rejected: prometheus.NewCounter(prometheus.CounterOpts{}), Unknown: prometheus.NewCounter(prometheus.CounterOpts{}),
	})
	b.p.Open()
	b.call(fsm.CreateTenant{PublicID: "ten_1", Slug: "demo"})
	return b
}

// enqueue proposes without waiting for the results.
func (b *bench) enqueue(calls ...Call) *proposal {
	b.t.Helper()
	pr, err := newProposal(calls, time.Now())
	if err == nil {
		err = b.p.enqueue(pr)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return pr
}

// commit applies the next entry and delivers its results; false if there is none to commit.
func (b *bench) commit() bool {
	b.t.Helper()
	next := b.p.nextBatch()
	if next == nil {
		return false
	}
	b.apply(next)
	return true
}

func (b *bench) apply(next *batch) {
	b.t.Helper()
	b.index++
	b.sizes = append(b.sizes, len(next.calls))
	e, results, err := b.m.Apply(b.index, 1, fsm.EncodeEntry(b.p.cfg.NowMs(), next.id, next.frames()...))
	if err != nil {
		b.t.Fatal(err)
	}
	b.p.OnApply(b.index, 1, e, results)
}

// commitAll commits until there is nothing to commit.
func (b *bench) commitAll() {
	b.t.Helper()
	for range 10_000 {
		if !b.commit() {
			return
		}
	}
	b.t.Fatal("the proposer goes on for ever")
}

// call proposes a command, commits, and returns its result, which must be there then.
func (b *bench) call(cmd fsm.Command) fsm.Result {
	b.t.Helper()
	pr := b.enqueue(Call{Command: cmd})
	b.commitAll()
	return b.result(pr)
}

// result returns the result of a proposal of one call, which must be done.
func (b *bench) result(pr *proposal) fsm.Result {
	b.t.Helper()
	if !pr.isDone() {
		b.t.Fatal("the proposal is still open, want it done")
	}
	if pr.err != nil {
		b.t.Fatalf("the proposal failed: %v", pr.err)
	}
	return pr.results[0]
}

// wantOutcome returns the result of a proposal of one call, and ends the test unless it has that outcome.
func (b *bench) wantOutcome(what string, pr *proposal, want fsm.Outcome) fsm.Result {
	b.t.Helper()
	got := b.result(pr)
	if got.Outcome != want {
		b.t.Fatalf("outcome of %s = %v, want %v; result %+v", what, got.Outcome, want, got)
	}
	return got
}

// wantOpen ends the test if a proposal is done.
func (b *bench) wantOpen(what string, pr *proposal) {
	b.t.Helper()
	if pr.isDone() {
		b.t.Fatalf("%s is done with results %+v and error %v, want it still open", what, pr.results, pr.err)
	}
}

// leave lets the caller of a proposal give up.
func (b *bench) leave(pr *proposal, want error) {
	b.t.Helper()
	ctx, cancel := context.WithCancel(b.t.Context())
	cancel()
	if err := b.p.await(ctx, pr); !errors.Is(err, want) {
		b.t.Fatalf("got %v, want %v", err, want)
	}
}

func (b *bench) wantEmptyQueue() {
	b.t.Helper()
	calls, bytes := b.p.Queued()
	assert.Equal(b.t, "queued calls", calls, 0)
	assert.Equal(b.t, "queued bytes", bytes, 0)
	assert.Equal(b.t, "tenants with a share of the queue", len(b.p.queue.shares.byLane), 0)
}

func (b *bench) state(id fsm.RecordID) fsm.State { return b.m.View(id).State }

func record(key string) fsm.RecordID { return fsm.RecordID{Tenant: 1, Scope: "orders", Key: key} }

func waiting(cmd fsm.Command) Call { return Call{Command: cmd, Wait: MaxWait} }

func tokenOf(owner string) (token fsm.Token) {
	copy(token[:], owner)
	return token
}

func claim(id fsm.RecordID, owner string) fsm.Claim {
	return fsm.Claim{ID: id, Owner: owner, Token: tokenOf(owner), LeaseMs: 60_000, TTLMs: 86_400_000}
}

func complete(id fsm.RecordID, body string) fsm.Complete {
	return fsm.Complete{ID: id, Status: 200, Headers: []byte("{}"), Body: []byte(body), TTLMs: 86_400_000}
}

// TestBatching: what arrives while an entry is in flight shares the next one, and each call gets its own result.
func TestBatching(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.sizes = nil
	const calls = 3*maxBatchCalls + 7
	proposals := make([]*proposal, calls)
	for i := range proposals {
		proposals[i] = b.enqueue(Call{Command: claim(record(fmt.Sprint(i/2)), fmt.Sprint("owner", i))})
	}
	b.commitAll()
	if want := []int{maxBatchCalls, maxBatchCalls, maxBatchCalls, 7}; !slices.Equal(b.sizes, want) {
		t.Errorf("entries of %v calls, want %v", b.sizes, want)
	}
	for i, pr := range proposals {
		want := []fsm.Outcome{fsm.Granted, fsm.InProgress}[i%2]
		got := b.wantOutcome(fmt.Sprint("call ", i), pr, want)
		if token := tokenOf(fmt.Sprint("owner", i)); want == fsm.Granted && got.Token != token {
			t.Fatalf("token of call %d = %v, want %v", i, got.Token, token)
		}
		if wantIndex := uint64(i/maxBatchCalls) + 2; pr.receipt != (Receipt{wantIndex, 1}) {
			t.Fatalf("call %d: receipt %+v, want index %d", i, pr.receipt, wantIndex)
		}
	}
	b.wantEmptyQueue()
}

// TestBatchBytes: an entry is bounded by bytes, and a proposal that is larger alone still gets through.
func TestBatchBytes(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.sizes = nil
	body := func(n int) string { return `"` + string(slices.Repeat([]byte{'x'}, n)) + `"` }
	for i := range 5 {
		b.enqueue(Call{Command: complete(record(fmt.Sprint(i)), body(maxBatchBytes/2-200))})
	}
	large := b.enqueue(
		Call{Command: complete(record("a"), body(800<<10))},
		Call{Command: complete(record("b"), body(800<<10))},
	)
	b.enqueue(Call{Command: complete(record("c"), "1")})
	b.commitAll()
	if want := []int{2, 2, 1, 2, 1}; !slices.Equal(b.sizes, want) {
		t.Errorf("entries of %v calls, want %v", b.sizes, want)
	}
	b.wantOutcome("the large proposal", large, fsm.Stored)
}

// TestBatchWork: small commands that take long to apply share an entry with few others, and wait behind those of other tenants.
func TestBatchWork(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.sizes = nil
	b.p.cfg.ExtraWork = func(cmd fsm.Command) int {
		if RecordOf(cmd).Tenant == 1 {
			return fsm.MaxEntryWork / 2
		}
		return 0
	}
	for i := range 5 {
		b.enqueue(Call{Command: complete(record(fmt.Sprint(i)), "1")})
	}
	other := b.enqueue(Call{Command: complete(fsm.RecordID{Tenant: 2, Scope: "s", Key: strings.Repeat("k", 100)}, "1")})
	if b.p.queue.proposals[0] != other {
		t.Error("the other tenant is not the next")
	}
	b.commitAll()
	if want := []int{3, 2, 1}; !slices.Equal(b.sizes, want) {
		t.Errorf("entries of %v calls, want %v", b.sizes, want)
	}
}

// TestOneProposalOneEntry: calls proposed together are never spread over entries.
func TestOneProposalOneEntry(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.sizes = nil
	const each = MaxCallsPerProposal - 1
	var proposals []*proposal
	for i := range 5 {
		var calls []Call
		for j := range each {
			calls = append(calls, Call{Command: claim(record(fmt.Sprint(i, ".", j)), "owner")})
		}
		proposals = append(proposals, b.enqueue(calls...))
	}
	b.commitAll()
	if want := []int{2 * each, 2 * each, each}; !slices.Equal(b.sizes, want) {
		t.Errorf("entries of %v calls, want %v", b.sizes, want)
	}
	for _, pr := range proposals {
		for _, r := range pr.results {
			if r.Outcome != fsm.Granted {
				t.Fatalf("result = %+v, want the outcome %v", r, fsm.Granted)
			}
		}
	}
}

func TestQueueBounds(t *testing.T) {
	t.Parallel()
	claims := func(n int) (calls []Call) {
		for i := range n {
			calls = append(calls, Call{Command: claim(record(fmt.Sprint(i)), "owner")})
		}
		return calls
	}
	large := []Call{{Command: complete(record("large"), `"`+string(slices.Repeat([]byte{'x'}, 1<<20-100))+`"`)}}
	for name, tc := range map[string]struct {
		calls []Call
		fit   int
	}{
		"by count": {claims(256), MaxQueuedCalls / 256 / 2},
		"by bytes": {large, maxQueuedBytes / (1 << 20) / 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			for range tc.fit {
				b.enqueue(tc.calls...)
			}
			_, _, err := b.p.Propose(t.Context(), tc.calls)
			if !errors.Is(err, ErrBusy) {
				t.Fatalf("error of one more proposal = %v, want %v", err, ErrBusy)
			}
			var got dto.Metric
			if err := b.p.cfg.Rejected.Write(&got); err != nil || got.GetCounter().GetValue() != 1 {
				t.Errorf("rejections are counted as %v, %v", &got, err)
			}
			b.commitAll()
			b.enqueue(tc.calls...) // the queue has free capacity again
		})
	}
}

// laterPlan is a command of a later release.
type laterPlan struct{ fsm.PutPlan }

func (laterPlan) RequiredLevel() uint32 { return fsm.FeatureLevel + 1 }

// TestRequiredLevel: a command is proposed only when all members can apply it, and so is everything proposed with it.
func TestRequiredLevel(t *testing.T) {
	t.Parallel()
	level := uint32(fsm.FeatureLevel)
	b := newBench(t)
	tooHigh := errors.New("too high")
	b.p.cfg.CheckLevel = func(needed uint32) error {
		if needed > level {
			return tooHigh
		}
		return nil
	}
	later := laterPlan{fsm.PutPlan{Plan: fsm.Plan{Name: "gold", MaxEvents: 1}}}
	for name, calls := range map[string][]Call{
		"alone":           {{Command: later}},
		"with a claim":    {{Command: later}, {Command: claim(record("1"), "owner")}},
		"with its author": {{Command: fsm.Audited{By: fsm.Actor{Name: "admin", Role: "admin"}, Command: later}}},
	} {
		level = fsm.FeatureLevel
		if _, _, err := b.p.Propose(t.Context(), calls); !errors.Is(err, tooHigh) {
			t.Errorf("%s: error = %v, want %v", name, err, tooHigh)
		}
		if b.commit() {
			t.Errorf("%s: it was proposed", name)
		}
		level++
		pr := b.enqueue(calls...)
		b.commitAll()
		if !pr.isDone() || pr.err != nil {
			t.Errorf("%s: when all members can apply it: %v", name, pr.err)
		}
	}
}

// TestQueueShares: tenants that propose without end, one or several, are refused, and none of the others is.
func TestQueueShares(t *testing.T) {
	t.Parallel()
	body := string(slices.Repeat([]byte{'x'}, 250_000))
	large := func(tenant fsm.TenantID) Call {
		id := record("large")
		id.Tenant = tenant
		return Call{Command: complete(id, body)}
	}
	event := func(tenant fsm.TenantID) Call {
		return Call{Command: fsm.AcceptEvent{Tenant: tenant, Source: 1, Nonce: 1, ProviderID: "evt_1", Payload: []byte(body)}}
	}
	small := func(tenant fsm.TenantID) Call {
		id := record("small")
		id.Tenant = tenant
		return Call{Command: claim(id, "owner")}
	}
	for name, flood := range map[string]func(fsm.TenantID) Call{"by bytes": large, "by count": small, "by events": event} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			enqueue := func(c Call) error {
				pr, err := newProposal([]Call{c}, time.Now())
				if err != nil {
					t.Fatal(err)
				}
				return b.p.enqueue(pr)
			}
			const greedy, others = 3, 20
			for tenant := fsm.TenantID(1); tenant <= greedy; tenant++ {
				taken := 0
				for ; enqueue(flood(tenant)) == nil; taken++ {
				}
				if taken < 8 {
					t.Errorf("tenant %d got %d proposals in", tenant, taken)
				}
			}
			for tenant := fsm.TenantID(greedy + 1); tenant <= greedy+others; tenant++ {
				for _, c := range []Call{large(tenant), small(tenant)} {
					if err := enqueue(c); err != nil {
						t.Fatalf("tenant %d, who has nothing in the queue: %v", tenant, err)
					}
				}
			}
			if err := enqueue(flood(1)); !errors.Is(err, ErrBusy) {
				t.Errorf("the first one goes on: %v", err)
			}
			for b.p.nextBatch() != nil {
			}
			b.wantEmptyQueue()
		})
	}
}

// TestQueueTurns: a tenant's claim does not wait for all that another one has in the queue, and the other goes on however many
// claims come; each tenant's own calls keep their order.
func TestQueueTurns(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	light := b.call(fsm.CreateTenant{PublicID: "ten_2", Slug: "light"}).Tenant.ID
	body := string(slices.Repeat([]byte{'x'}, 250_000))
	var heavy []*proposal
	for i := range 40 {
		heavy = append(heavy, b.enqueue(Call{Command: complete(record(fmt.Sprint(i)), body)}))
	}
	done := func() int {
		n := slices.IndexFunc(heavy, func(pr *proposal) bool { return !pr.isDone() })
		if n < 0 {
			return len(heavy)
		}
		if slices.ContainsFunc(heavy[n:], (*proposal).isDone) {
			t.Fatal("a later call went first")
		}
		return n
	}
	const rounds = 30
	for i := range rounds {
		id := record(fmt.Sprint(i))
		id.Tenant = light
		pr := b.enqueue(Call{Command: claim(id, "owner")})
		b.commit()
		b.commit()
		if !pr.isDone() {
			t.Fatalf("round %d: the claim waits behind %d calls of another tenant", i, len(heavy)-done())
		}
	}
	if done() < rounds {
		t.Errorf("%d of the other tenant's calls were done in %d entries", done(), 2*rounds)
	}

	// Two that send as much as each other get as much.
	b.commitAll()
	other := make([]*proposal, len(heavy))
	for i := range heavy {
		heavy[i] = b.enqueue(Call{Command: complete(record(fmt.Sprint("again", i)), body)})
	}
	for i := range other {
		id := record(fmt.Sprint(i, " large"))
		id.Tenant = light
		other[i] = b.enqueue(Call{Command: complete(id, body)})
	}
	for range 20 {
		b.commit()
	}
	if first := done(); first < 9 || first > 11 {
		t.Errorf("the first tenant got %d of 20 entries, want 9 to 11", first)
	}
	assert.Equal(t, "the other tenant's ninth call is done", other[8].isDone(), true)
}

func TestEmptyProposal(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	pr := b.enqueue()
	if pr.isDone() {
		t.Fatal("done before it was committed")
	}
	b.commitAll()
	if !pr.isDone() || pr.err != nil {
		t.Fatalf("after the commit: done = %v, error = %v; want done without an error", pr.isDone(), pr.err)
	}
	assert.Equal(t, "receipt", pr.receipt, Receipt{2, 1})
	if b.commit() {
		t.Fatal("another entry")
	}
	// Refused, and given up on.
	refused := b.enqueue()
	b.p.discard(b.p.nextBatch(), ErrBusy)
	if !errors.Is(refused.err, ErrBusy) {
		t.Errorf("error after discard = %v, want %v", refused.err, ErrBusy)
	}
	refused = b.enqueue()
	b.p.Revoke()
	if !errors.Is(refused.err, ErrNotLeader) {
		t.Errorf("error after Revoke = %v, want %v", refused.err, ErrNotLeader)
	}
}

// TestCancelledWhileQueued: a call that was given up on before it was proposed is not proposed any more.
func TestCancelledWhileQueued(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := b.p.Propose(ctx, []Call{{Command: claim(record("1"), "owner")}}); !errors.Is(err, ErrUnavailable) {
			t.Errorf("error = %v, want %v", err, ErrUnavailable)
		}
		if b.commit() || b.state(record("1")) != fsm.StateAbsent {
			t.Error("it was applied")
		}
		b.wantEmptyQueue()
	})
}

// TestCancelledInFlight: a caller that leaves while its call is in flight learns that the outcome is unknown.
func TestCancelledInFlight(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	pr := b.enqueue(Call{Command: claim(record("1"), "owner")})
	next := b.p.nextBatch()
	b.leave(pr, ErrOutcomeUnknown)
	b.apply(next)
	assert.Equal(t, "receipt", pr.receipt, Receipt{b.index, 1})
	if !errors.Is(pr.err, ErrOutcomeUnknown) {
		t.Errorf("error after the entry was applied = %v, want %v", pr.err, ErrOutcomeUnknown)
	}
}

// TestSuspects: what becomes of an entry that raft gave up on is read off the log.
func TestSuspects(t *testing.T) {
	t.Parallel()
	const at = 10 // the entry's index
	type step func(b *bench, suspect *batch)
	var (
		suspected step = func(b *bench, suspect *batch) { b.p.suspect(suspect, at) }
		own       step = func(b *bench, suspect *batch) { b.index = at - 1; b.apply(suspect) }
		revoked   step = func(b *bench, _ *batch) { b.p.Revoke() }
		closed    step = func(b *bench, _ *batch) { b.p.Close() }

		withoutIndex step = func(b *bench, suspect *batch) { b.p.suspect(suspect, 0) }
	)
	other := func(index uint64) step {
		return func(b *bench, _ *batch) { b.p.OnApply(index, 2, fsm.Entry{BatchID: fsm.BatchID{9}}, nil) }
	}
	snapshot := func(index uint64) step { return func(b *bench, _ *batch) { b.p.OnRestore(index) } }
	after := func(d time.Duration) step {
		return func(b *bench, _ *batch) { b.p.Expire(time.Now().Add(d)) }
	}
	const open = true
	for name, tc := range map[string]struct {
		steps []step
		want  error // nil: delivered
		open  bool  // neither yet
	}{
		"nothing seen yet":                 {[]step{suspected, other(at - 1)}, nil, open},
		"applied later":                    {[]step{suspected, own}, nil, false},
		"applied before raft gave up":      {[]step{own, suspected}, nil, false},
		"another took its place":           {[]step{suspected, other(at)}, ErrNotLeader, false},
		"a barrier took its place":         {[]step{suspected, other(at + 1)}, ErrNotLeader, false},
		"another took its place before":    {[]step{other(at + 3), suspected}, ErrNotLeader, false},
		"a snapshot took its place":        {[]step{suspected, snapshot(at)}, ErrOutcomeUnknown, false},
		"a snapshot jumped over it":        {[]step{suspected, snapshot(at + 5)}, ErrOutcomeUnknown, false},
		"an older snapshot":                {[]step{suspected, snapshot(at - 1)}, nil, open},
		"a snapshot before raft gave up":   {[]step{snapshot(at + 5), suspected}, ErrOutcomeUnknown, false},
		"a snapshot, then entries, before": {[]step{snapshot(at), other(at + 1), suspected}, ErrOutcomeUnknown, false},
		"no news":                          {[]step{suspected, after(SettleTimeout + time.Second)}, ErrOutcomeUnknown, false},
		"no news, not for long":            {[]step{suspected, after(SettleTimeout / 2)}, nil, open},
		"not led any more":                 {[]step{suspected, revoked}, nil, open},
		"not led, then applied":            {[]step{suspected, revoked, own}, nil, false},
		"no index":                         {[]step{withoutIndex}, ErrOutcomeUnknown, false},
		"raft did not take it":             {[]step{func(b *bench, s *batch) { b.p.discard(s, ErrBusy) }}, ErrBusy, false},
		"shut down":                        {[]step{suspected, closed}, ErrOutcomeUnknown, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			pr := b.enqueue(Call{Command: claim(record("1"), "owner")}, Call{Command: claim(record("2"), "owner")})
			empty := b.enqueue()
			suspect := b.p.nextBatch()
			for _, step := range tc.steps {
				step(b, suspect)
			}
			for _, pr := range []*proposal{pr, empty} {
				if pr.isDone() == tc.open {
					t.Fatalf("done = %v, want %v", pr.isDone(), !tc.open)
				}
				if tc.open {
					continue
				}
				if !errors.Is(pr.err, tc.want) {
					t.Fatalf("error = %v, want %v", pr.err, tc.want)
				}
				if tc.want == nil && pr.receipt.Index != at {
					t.Fatalf("index of the receipt = %d, want %d", pr.receipt.Index, at)
				}
			}
			if len(b.p.batches) != 0 && !tc.open {
				t.Error("the batch is still kept")
			}
		})
	}
}

func TestRevokeAndLeadAgain(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	queued := b.enqueue(Call{Command: claim(record("1"), "owner")})
	b.p.Revoke()
	if !errors.Is(queued.err, ErrNotLeader) {
		t.Errorf("error of the queued proposal = %v, want %v", queued.err, ErrNotLeader)
	}
	if _, _, err := b.p.Propose(t.Context(), nil); !errors.Is(err, ErrNotLeader) {
		t.Errorf("proposed while not leading: %v", err)
	}
	b.wantEmptyQueue()
	if b.commit() {
		t.Error("something is left")
	}
	b.p.Open()
	assert.Equal(t, "outcome of a claim after Open", b.call(claim(record("1"), "owner")).Outcome, fsm.Granted)
}

// BenchmarkPropose is what the proposer does for claims that share an entry, from the call to its result, without raft;
// the state machine's share is in it.
func BenchmarkPropose(b *testing.B) {
	for _, calls := range []int{1, 32, 256} {
		b.Run(fmt.Sprint(calls), func(b *testing.B) {
			s := newBench(b)
			keys := make([]fsm.RecordID, calls)
			proposals := make([]*proposal, calls)
			b.ReportAllocs()
			round := 0
			for b.Loop() {
				b.StopTimer()
				for i := range keys {
					keys[i] = record(fmt.Sprint(round, ".", i))
				}
				round++
				s.sizes = s.sizes[:0]
				b.StartTimer()
				for i, id := range keys {
					proposals[i] = s.enqueue(Call{Command: claim(id, "owner")})
				}
				s.commitAll()
				for _, pr := range proposals {
					if s.result(pr).Outcome != fsm.Granted {
						b.Fatal("not granted")
					}
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(calls), "ns/call")
		})
	}
}
