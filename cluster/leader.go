package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// startTermTimeout bounds a step of starting a term. startTermRetry is the pause before the next try.
	startTermTimeout = 5 * time.Second
	startTermRetry   = 50 * time.Millisecond
	// tickEvery is how often an idle leader checks whether an entry should remove something that has expired.
	tickEvery = time.Second
	// stampEvery is how often an idle leader commits the time while some data still has an expiry date. After a cold
	// start the cluster clock continues from the last committed timestamp, so stampEvery limits how much a restart can
	// lengthen a record's TTL.
	stampEvery = time.Hour
	// wallStep is the least difference between the cluster's date and the wall clocks that is corrected. It is below the
	// threshold of the alert. It must last for wallPatience, so that a clock that jumps back and forth changes nothing.
	wallStep     = 250 * time.Millisecond
	wallPatience = 10 * time.Second
)

// leadership serves as leader while raft says that this node leads, and proves to others that it still does.
type leadership struct {
	cfg       Config
	log       *slog.Logger
	wall      func() time.Time
	metrics   *metrics
	raft      *raft.Raft
	notify    <-chan bool // raft's news of whether this node leads
	transport *raftwrap.Transport
	failure   *failure
	roster    *roster
	handshake *handshake
	state     *State
	strain    *strain
	proposer  *propose.Proposer
	peers     *peers
	tasks     *tasks

	recoveries *recoveryWatch // nil without a disk

	confirmer coalescer // quorum confirms on the leader
	catchUp   coalescer // questions to the leader on a follower
	// lastMajority confirmed the term in the last round of confirmer. Only these rounds use it.
	lastMajority []raft.Server
	// transferredTerm is the latest term that this node ended on purpose.
	transferredTerm atomic.Uint64
	transferring    atomic.Bool // a successor is told to call its election
	// lastQuorum is what quorumTime returned last on the leader. Only the leader loop uses it.
	lastQuorum time.Time
	// wallsOff is since when the wall clocks have differed from the cluster's date; zero if they do not. Only the
	// leader loop uses it.
	wallsOff time.Time
}

// monitor runs one leader loop while raft says that this node leads. The loop runs the duties until it ends.
func (l *leadership) monitor(ctx context.Context, duties ...func(context.Context)) {
	end := func() {}
	defer func() { end() }()
	for {
		select {
		case <-ctx.Done():
			return
		case leads := <-l.notify:
			end() // also before a second true: this node stepped down and won again in between
			end = func() {}
			if leads {
				end = l.startLeaderLoop(ctx, duties)
			}
			l.peers.notify()
		}
	}
}

// startLeaderLoop starts the leader loop. The returned function stops it and waits for its end.
func (l *leadership) startLeaderLoop(ctx context.Context, duties []func(context.Context)) (end func()) {
	ctx, stop := context.WithCancel(ctx)
	var running tasks
	running.start(func() { l.leaderLoop(ctx, duties) })
	return func() {
		stop()
		running.close()
	}
}

// leaderLoop does the leader's work until ctx ends.
func (l *leadership) leaderLoop(ctx context.Context, duties []func(context.Context)) {
	defer l.state.clock.runSlow()
	if !l.recoveries.admit(ctx) || !l.establishLeadership(ctx) {
		return
	}
	defer l.revokeLeadership()
	l.warnOfHold()
	var work tasks
	defer work.close()
	work.start(func() { l.proposer.Run(ctx, l.raft.Apply, l.state.stamp) })
	for _, duty := range duties {
		work.start(func() { duty(ctx) })
	}
	l.leaderTicks(ctx)
}

// establishLeadership starts the term. If that fails, it transfers leadership and tries again in case no other node
// takes it. It returns false when ctx ends first, or when this node cannot apply its log.
func (l *leadership) establishLeadership(ctx context.Context) bool {
	var watching tasks
	defer watching.close()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watching.start(func() { l.watchStart(ctx) })
	for {
		err := l.startTerm(ctx, l.raft.CurrentTerm())
		if err == nil || errors.Is(err, errHalted) {
			return err == nil
		}
		if ctx.Err() == nil {
			l.log.Warn("cannot start the term; transferring leadership", "error", err)
			l.transferLeadership()
		}
		if !ctxtime.Sleep(ctx, startTermRetry) {
			return false
		}
	}
}

// startTerm makes this node ready to serve as leader. It applies all earlier entries, continues the cluster clock, and
// commits the first entry of the term.
func (l *leadership) startTerm(ctx context.Context, term uint64) error {
	// Raft accepts the barrier only after it has queued the earlier entries, which may take as long as a replay of the log. So the
	// barrier has no timeout, and watchStart notices a stall.
	if err := l.raft.Barrier(0).Error(); err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	if l.roster.halted.Load() { // the barrier passes all the same, and the state may look like that of a new cluster
		return errHalted
	}
	start, err := l.startClock(ctx)
	if err != nil {
		return err
	}
	if err := l.proposeFirstEntry(ctx, start); err != nil {
		return err
	}
	l.state.clock.set(start.now.Add(time.Since(start.at)), term)
	if l.raft.CurrentTerm() != term {
		return errors.New("another term has begun")
	}
	l.noteTerm()
	l.proposer.Open()
	l.roster.readyTerm.Store(term)
	l.peers.notify()
	l.log.Info("became leader", "term", term)
	return nil
}

func (l *leadership) proposeFirstEntry(ctx context.Context, start clockStart) error {
	var frames [][]byte
	d := l.roster.directory()
	// A new cluster, or one that was stopped for its upgrade, gets its level before it serves. A failover does not wait
	// for the pings.
	if cold := d.ClusterID == "" || start.wallOffset != l.state.wallOffset(); cold && !d.HasLevel(l.cfg.offeredLevel()) {
		if raise, due := levelRaise(l.cfg, l.roster, l.pingAll(ctx, l.roster.servers())); due {
			l.log.Info("raising the feature level", "featureLevel", raise.Level)
			frames = append(frames, fsm.Encode(raise))
		}
	}
	if d.ClusterID == "" {
		frames = append(frames, fsm.Encode(newClusterIdentity(l.handshake.binding.clusterID())))
	}
	frames = append(frames, fsm.Encode(fsm.StartTerm{GraceMs: l.strain.electionTimeout().Milliseconds()}))
	if start.wallOffset != l.state.wallOffset() {
		frames = append(frames, fsm.Encode(fsm.SetWallOffset{OffsetMs: start.wallOffset.Milliseconds()}))
	}
	if l.cfg.HoldDeliveries {
		frames = append(frames, fsm.Encode(fsm.HoldDeliveries{Held: true})) // before the first delivery
	}
	entry := fsm.EncodeEntry(start.now.UnixMilli(), fsm.BatchID{}, frames...)
	if err := l.raft.Apply(entry, startTermTimeout).Error(); err != nil {
		return fmt.Errorf("first entry of the term: %w", err)
	}
	return nil
}

// newClusterIdentity returns the identity of a new cluster. Its id is the one that the initial voters agreed on, or a
// random one if agreed is empty.
func newClusterIdentity(agreed string) fsm.Init {
	init := fsm.Init{ClusterID: cmp.Or(agreed, randomHex(16))}
	_, _ = rand.Read(init.KeyHashSecret[:]) // never fails (crypto/rand)
	return init
}

// clockStart is the time at which a leader's clock starts.
type clockStart struct {
	now        time.Time
	at         time.Time     // the monotonic instant at which it was now
	wallOffset time.Duration // how far the wall clocks are ahead of now
}

// startClock determines the cluster's time. Nothing depends on the time until it is committed.
func (l *leadership) startClock(ctx context.Context) (start clockStart, err error) {
	var epoch, lastTerm uint64
	var applied time.Time
	l.state.read(func(m *fsm.Machine) {
		epoch, lastTerm, applied = m.Epoch(), max(m.Term(), 1), time.UnixMilli(m.ClockMs())
	})
	start.wallOffset = l.state.wallOffset()
	now, clockTerm := l.state.clock.reading()
	if carried := clockTerm >= lastTerm; !carried {
		replies, err := l.askMajority(ctx)
		if err != nil {
			return clockStart{}, err
		}
		if now, carried = carriedClock(replies, epoch, lastTerm); !carried {
			now = applied
			wall := medianWall(l.wall(), replies)
			if applied.UnixMilli() == 0 { // a new cluster
				now = wall
			}
			start.wallOffset = wall.Sub(now).Truncate(time.Millisecond)
		}
	}
	start.now, start.at = now, time.Now()
	if applied.After(now) {
		start.now = applied
	}
	if start.now.UnixMilli() > fsm.MaxTimestampMs {
		return clockStart{}, fmt.Errorf("the clocks show %s, which is too late for a log entry", start.now)
	}
	return start, nil
}

// askMajority pings the other voters until a majority, this node included, has responded.
func (l *leadership) askMajority(ctx context.Context) ([]PingReply, error) {
	for {
		voters := l.roster.voters()
		replies := l.pingAll(ctx, voters)
		if len(replies)+1 > len(voters)/2 {
			return replies, nil
		}
		if !ctxtime.Sleep(ctx, startTermRetry) {
			return nil, fmt.Errorf("set the clock: %w", ctx.Err())
		}
	}
}

// carriedClock returns the latest clock that other nodes carry for this epoch and its last term. A restored state has
// another epoch, and a clock of its own. A carried clock can only be late, so the latest one is the most accurate.
func carriedClock(replies []PingReply, epoch, lastTerm uint64) (latest time.Time, ok bool) {
	for _, r := range replies {
		if r.ClockTerm >= lastTerm && r.Epoch == epoch && (!ok || r.Clock.After(latest)) {
			latest, ok = r.Clock, true
		}
	}
	return latest, ok
}

func medianWall(own time.Time, replies []PingReply) time.Time {
	walls := []time.Time{own}
	for _, r := range replies {
		walls = append(walls, r.Wall)
	}
	return medianTime(walls)
}

// pingAll pings the other voters at the same time and returns their replies.
func (l *leadership) pingAll(ctx context.Context, voters []raft.Server) []PingReply {
	ctx, cancel := context.WithTimeout(ctx, l.strain.electionTimeout())
	defer cancel()
	replies := make([]*PingReply, len(voters))
	var asking tasks
	for i, s := range voters {
		if s.ID == l.roster.self {
			continue
		}
		asking.start(func() {
			var reply PingReply
			if l.peers.ask.call(ctx, l.handshake.addresses.at(s), methodPing, PingRequest{From: l.roster.self}, &reply) == nil {
				replies[i] = &reply
			}
		})
	}
	asking.close()
	var answered []PingReply
	for _, r := range slices.DeleteFunc(replies, func(r *PingReply) bool { return r == nil }) {
		answered = append(answered, *r)
	}
	return answered
}

// leaderTicks does the leader's periodic work until ctx ends. It checks the date. In an idle cluster it commits an
// empty entry when something has expired, usage was counted or a scrub needs one; otherwise it writes nothing.
func (l *leadership) leaderTicks(ctx context.Context) {
	l.wallsOff = time.Time{}
	check := time.NewTicker(pingEvery)
	defer check.Stop()
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-check.C:
			l.checkDate(ctx)
			if at, ok := l.peers.quorumTime(); ok {
				l.lastQuorum = at
			}
		case <-tick.C:
			l.reapWhenIdle(ctx)
		}
	}
}

// checkDate corrects the cluster's date if it has been too far for too long from the median wall clock of a majority of
// the voters.
func (l *leadership) checkDate(ctx context.Context) {
	walls := []time.Time{l.wall()}
	for _, h := range l.peers.fresh() {
		walls = append(walls, h.reply.Wall.Add(time.Since(h.at)))
	}
	offset := l.state.wallOffset()
	var off time.Duration
	if len(walls) > len(l.roster.voters())/2 {
		off = medianTime(walls).Sub(l.state.clock.now().Add(offset))
	}
	l.metrics.clockOffset.Set(off.Seconds())
	switch {
	case off.Abs() < wallStep:
		l.wallsOff = time.Time{}
	case l.wallsOff.IsZero():
		l.wallsOff = time.Now()
	case time.Since(l.wallsOff) >= wallPatience:
		l.correctDate(ctx, offset, off)
	}
}

// correctDate commits a wall offset that moves the cluster's date by off.
func (l *leadership) correctDate(ctx context.Context, offset, off time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, startTermTimeout)
	defer cancel()
	change := Call{Command: fsm.SetWallOffset{OffsetMs: (offset + off).Milliseconds()}}
	if _, _, err := l.proposer.Propose(ctx, []Call{change}); err != nil {
		l.log.Debug("cannot correct the cluster's date", "error", err)
		return
	}
	l.wallsOff = time.Time{}
	l.log.Warn("corrected the cluster's date by the wall clocks of a majority", "offMs", off.Milliseconds())
}

// reapWhenIdle commits empty entries until no expired data and no usage counts are left, or until calls bring entries
// of their own.
func (l *leadership) reapWhenIdle(ctx context.Context) {
	for ctx.Err() == nil && (l.state.reapDue() || l.proposer.Usage.Due(propose.UsageDelay) || l.peers.entryWanted()) {
		if calls, _ := l.proposer.Queued(); calls > 0 {
			return
		}
		proposing, cancel := context.WithTimeout(ctx, startTermTimeout)
		_, _, err := l.proposer.Propose(proposing, nil)
		cancel()
		if err != nil {
			l.log.Debug("cannot commit an empty entry", "error", err)
			return
		}
	}
}

// revokeLeadership undoes what startTerm set up.
func (l *leadership) revokeLeadership() {
	term := l.roster.readyTerm.Swap(0)
	l.state.staleness.led(l.lastQuorum, l.state.applied.get())
	l.metrics.clockOffset.Set(0) // only a leader measures it, and an old value would keep an alert firing
	l.proposer.Revoke()
	l.peers.notify()
	l.log.Info("stepped down", "term", term, "reason", l.whySteppedDown(term))
}

func (l *leadership) whySteppedDown(term uint64) string {
	switch {
	case l.roster.draining.Load():
		return "this node is shutting down"
	case l.transferredTerm.Load() == term:
		return "leadership was transferred"
	case l.raft.CurrentTerm() > term:
		return "a later term has begun"
	default:
		return "the voters do not confirm this leader"
	}
}

// warnOfHold logs that webhook deliveries are held.
func (l *leadership) warnOfHold() {
	if l.roster.directory().DeliveriesHeld {
		l.log.Warn("webhook deliveries are held; run: syllecta cluster release-deliveries",
			"queuedEvents", l.state.queuedEvents())
	}
}

// maxLastUsage bounds the entries that a leader commits for its usage counts before it transfers leadership.
const maxLastUsage = 64

// flushUsage commits the usage counts before this node stops leading.
func (l *leadership) flushUsage(ctx context.Context) {
	b := l.proposer.Usage
	b.Hurry(true)
	defer b.Hurry(false)
	for range maxLastUsage {
		if !b.Due(0) {
			return
		}
		if _, _, err := l.proposer.Propose(ctx, nil); err != nil {
			l.log.Debug("lost the latest usage counts", "error", err)
			return
		}
	}
}
