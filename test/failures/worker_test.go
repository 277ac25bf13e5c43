package failures

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/internal/history"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	killScope = "kill"
	// activeKeys are in use at a time; each is retired after opsPerKey operations, which keeps checking it cheap.
	activeKeys = 24
	opsPerKey  = 30
	// maxReclaims is how often a worker repeats a claim whose answer was lost.
	maxReclaims = 4

	day = 24 * time.Hour
)

// keyPool hands out keys, so that workers meet on them.
type keyPool struct {
	mu   sync.Mutex
	keys [activeKeys]string
	uses [activeKeys]int
	made int
}

func newKeyPool() *keyPool {
	p := &keyPool{}
	for i := range p.keys {
		p.renew(i)
	}
	return p
}

func (p *keyPool) renew(i int) {
	p.made++
	p.keys[i], p.uses[i] = fmt.Sprintf("key-%05d", p.made), 0
}

func (p *keyPool) take(i int) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.uses[i]++; p.uses[i] > opsPerKey {
		p.renew(i)
	}
	return p.keys[i]
}

// share replaces the key in a slot, so that all workers use the given key.
func (p *keyPool) share(i int, key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys[i] = key
	p.uses[i] = 0
}

// worker is one client of the load. It uses any node, follows redirects, and notes what it asked for and was told.
type worker struct {
	id       int
	pool     *keyPool
	history  *history.History
	oddities *oddities
	rng      *rand.Rand
	clients  []*harness.Client
	owners   int
	// silent is the node that did not answer last time, or had no leader; it is mostly left alone for the next calls.
	asked       int // the node of the last call
	silent      int
	silentCalls int
	// old is a token of the past, of some key.
	old struct{ key, token string }
	// abandoned is the protected lock that the worker will take over; see takeOverOrAbandon.
	abandoned struct {
		key      string
		lapsesAt time.Time
	}
}

func newWorker(id int, f *trial, pool *keyPool) *worker {
	w := &worker{
		id: id, pool: pool, history: f.history, oddities: &f.oddities,
		rng: rand.New(rand.NewPCG(f.rng.Uint64(), uint64(id))),
	}
	for _, n := range f.c.Nodes {
		w.clients = append(w.clients, harness.NewClient(n.URL(), f.apiKey).Following())
	}
	return w
}

// run works until ctx ends.
func (w *worker) run(ctx context.Context) {
	if w.id%batchingEvery == 1 {
		w.runBatches(ctx)
		return
	}
	for ctx.Err() == nil {
		w.takeOverOrAbandon()
		key := w.pool.take(w.rng.IntN(activeKeys))
		switch n := w.rng.IntN(20); {
		case n < 10:
			w.work(key)
		case n < 14:
			w.get(key)
		case n < 17:
			w.delete(key)
		case n < 18:
			w.put(key, "")
		case n < 19 && w.old.key != "":
			w.put(w.old.key, w.old.token)
		case w.old.key != "":
			w.release(w.old.key, w.old.token)
		}
		w.pause(*harness.PauseFlag)
	}
}

func (w *worker) pause(limit time.Duration) { time.Sleep(time.Duration(w.rng.Int64N(int64(limit)))) }

// spareCalls is how many calls mostly spare a node that was of no use to one.
const spareCalls = 30

// any returns a client of a random node, impatient or not: some requests outlive a frozen leader's sleep.
func (w *worker) any() *harness.Client {
	i := w.rng.IntN(len(w.clients))
	if w.silentCalls > 0 && i == w.silent && w.rng.IntN(10) > 0 {
		i = (i + 1) % len(w.clients)
	}
	w.silentCalls--
	w.asked = i
	c := *w.clients[i]
	c.Timeout = []time.Duration{time.Second, 2 * time.Second, 8 * time.Second}[w.rng.IntN(3)]
	return &c
}

// work claims a key and, if it gets the lock, does one of the things that holders do.
func (w *worker) work(key string) {
	token := w.claim(key)
	if token == "" {
		return
	}
	w.old.key, w.old.token = key, token
	w.pause(3 * time.Millisecond)
	switch n := w.rng.IntN(20); {
	case n < 10:
		w.put(key, token)
	case n < 12:
		w.put(key, "")
	case n < 14:
		w.renew(key, token, w.rng.IntN(2) == 0)
		w.put(key, token)
	case n < 17:
		w.release(key, token)
	}
	// The others leave the lock to whoever comes when the lease is over.
}

// claim returns the token if it got the lock. Most of the time it insists when an answer was lost.
func (w *worker) claim(key string) (token string) {
	request := w.newClaim(key)
	request.WaitMs = []int{0, 0, 300, 2_000}[w.rng.IntN(4)]
	for range maxReclaims {
		o := w.sendClaim(request)
		if o.Result != history.Unknown || w.rng.IntN(4) == 0 {
			token = o.GotToken
			break
		}
	}
	if w.rng.IntN(8) == 0 {
		w.withdraw(key, request.Owner)
		return ""
	}
	return token
}

// sendClaim sends a claim once.
func (w *worker) sendClaim(request harness.ClaimRequest) *history.Operation {
	o := w.begin(history.Claim, request.Key)
	describeClaim(o, request)
	a := w.any().Claim(request)
	w.finish(o, a.Answer, func() { seeClaimed(o, a) })
	return o
}

// describeClaim notes what a claim asks for.
func describeClaim(o *history.Operation, request harness.ClaimRequest) {
	o.Owner = request.Owner
	o.Lease = *request.LockMs * int64(time.Millisecond)
	o.Waits = request.WaitMs > 0
	o.AtMostOnce = request.AtMostOnce
	o.Reconcile = request.Reconcile
	o.Fingerprint = request.Fingerprint
	o.TTLDays = int(time.Duration(request.TTLSeconds) * time.Second / day)
}

// withdraw undoes the owner's claim, whatever came of it.
func (w *worker) withdraw(key, owner string) {
	o := w.begin(history.Withdraw, key)
	o.Owner = owner
	a := w.any().Release(harness.LockRequest{Scope: killScope, Key: key, Owner: owner})
	w.finish(o, a, func() { o.Result = history.Done })
}

// newClaim returns a claim with a new owner.
func (w *worker) newClaim(key string) harness.ClaimRequest {
	w.owners++
	lockMs := []int64{1_000, 1_500, 60_000}[w.rng.IntN(3)]
	return harness.ClaimRequest{
		Scope: killScope, Key: key, Owner: fmt.Sprintf("%d-%d", w.id, w.owners), LockMs: &lockMs,
		AtMostOnce: w.rng.IntN(4) == 0, Reconcile: w.rng.IntN(4) == 0,
		Fingerprint: []string{"", "", "f", "g"}[w.rng.IntN(4)],
		TTLSeconds:  []int{0, 0, int(2 * day.Seconds())}[w.rng.IntN(3)],
	}
}

// seeClaimed notes what a claim was told.
func seeClaimed(o *history.Operation, c harness.Claimed) {
	switch {
	case c.Locked:
		o.Result, o.GotToken, o.Fence = history.Granted, c.Token, c.Fence
	case c.Cached:
		o.Result, o.GotBody = history.Completed, string(c.Record.Body)
	default:
		o.Result = history.InProgress
	}
}

func (w *worker) newBody() string {
	if w.rng.IntN(8) == 0 {
		return "0" // a value that others store as well
	}
	return fmt.Sprint(w.rng.IntN(1_000_000))
}

func (w *worker) put(key, token string) {
	o := w.begin(history.Put, key)
	o.Token, o.Body = token, w.newBody()
	a := w.any().Put(harness.PutRequest{Scope: killScope, Key: key, Token: token, Body: []byte(o.Body)})
	w.finish(o, a, func() { o.Result = history.Done })
}

func (w *worker) get(key string) history.Result {
	o := w.begin(history.Get, key)
	v := w.any().Get(killScope, key)
	w.finish(o, v.Answer, func() { seeView(o, v) })
	return o.Result
}

// seeView notes what a read saw.
func seeView(o *history.Operation, v harness.View) {
	o.GotBody = string(v.Record.Body)
	if !v.ExpiresAt.IsZero() {
		o.GotDays = int(time.Until(v.ExpiresAt).Round(day) / day)
	}
	switch {
	case v.Outcome != harness.OK:
		o.Result = history.Unknown
	case v.Cached:
		o.Result = history.Completed
	case v.State == "locked":
		o.Result = history.Locked
	case v.State == "lapsed":
		o.Result = history.Lapsed
	default:
		o.Result = history.Absent
	}
}

func (w *worker) delete(key string) {
	o := w.begin(history.Delete, key)
	o.IfLocked = w.rng.IntN(4) == 0
	var a harness.Deleted
	if o.IfLocked {
		a = w.any().DeleteIf(killScope, key, "locked")
	} else {
		a = w.any().Delete(killScope, key)
	}
	w.finish(o, a.Answer, func() { o.Result, o.Existed = history.Done, a.Existed })
}

func (w *worker) renew(key, token string, newAttempt bool) {
	lockMs := int64(1_200)
	o := w.begin(history.Renew, key)
	o.Token = token
	o.Lease = lockMs * int64(time.Millisecond)
	o.NewAttempt = newAttempt
	a := w.any().Renew(harness.LockRequest{Scope: killScope, Key: key, Token: token, LockMs: &lockMs, NewAttempt: newAttempt})
	w.finish(o, a, func() { o.Result = history.Done })
}

func (w *worker) release(key, token string) {
	o := w.begin(history.Release, key)
	o.Token = token
	a := w.any().Release(harness.LockRequest{Scope: killScope, Key: key, Token: token})
	w.finish(o, a, func() { o.Result = history.Done })
}

func (w *worker) begin(v history.Verb, key string) *history.Operation {
	return &history.Operation{Verb: v, Key: key, Client: w.id, Call: w.history.Now(), End: history.EndOfTime}
}

// finish notes an operation with what it was told; done fills in a good answer.
func (w *worker) finish(o *history.Operation, a harness.Answer, done func()) {
	if !w.note(o, a, done) {
		time.Sleep(testcluster.PollInterval) // there is no leader, or nobody at that address
	}
}

// note is finish without the pause. It reports whether the cluster has served the operation.
func (w *worker) note(o *history.Operation, a harness.Answer, done func()) (served bool) {
	if a.Err != nil || a.Code == "no_leader" {
		w.silent, w.silentCalls = w.asked, spareCalls
	}
	if a.Outcome != harness.Unknown {
		o.End = w.history.Now()
	}
	switch {
	case a.Outcome == harness.OK:
		done()
	case a.Code == "lock_lost":
		o.Result = history.LockLost
	case a.Code == "key_blocked":
		o.Result = history.Blocked
	case a.Code == "fingerprint_mismatch":
		o.Result = history.Mismatch
	case a.Code == "conflict":
		o.Result = history.Conflict
	case a.Code == "already_completed":
		o.Result = history.Completed
	case a.Outcome == harness.Refused:
		o.Result, o.Note = history.Refused, a.String()
	default:
		o.Note = a.String()
	}
	w.history.Add(o)
	if o.Result != history.Refused && o.Result != history.Unknown {
		return true
	}
	if a.Status != 0 && a.Status != http.StatusServiceUnavailable {
		w.oddities.add(o.Verb.String(), a)
	}
	return false
}
