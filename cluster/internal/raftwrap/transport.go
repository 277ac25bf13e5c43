package raftwrap

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// awayCheckEvery is how often awaitReturn checks whether the follower was removed or the term has ended.
const awayCheckEvery = 200 * time.Millisecond

// closableTransport is what all our transports implement.
type closableTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// Transport sees the messages of other nodes before raft does, and makes raft handle all of them on its main
// goroutine.
//
// Raft (1.8.0) would handle heartbeats on the transport's goroutine. A heartbeat could then change the node's term and state
// while the main goroutine is a candidate that waits for votes. That candidate would count a vote from the old term for the new
// term, and lead a term that already has a leader. So raft's own heartbeat handler is never installed.
//
// But heartbeats must not wait for the main goroutine either. If they did, a leader would lose its lease and step down while
// its followers write to slow disks or install a snapshot. So if a heartbeat comes from the leader that this node already
// follows, in the same term, Transport answers the heartbeat at once and passes it to raft later.
//
// Transport is safe for concurrent use. The fields that change after NewTransport are atomic, or synchronize themselves.
// Only Run sends to the channel `passed`, and only Run receives from the channels `heartbeats` and `waiting`.
type Transport struct {
	closableTransport
	logs     *Log
	removals *Removals
	passed   chan raft.RPC // the messages that raft consumes
	// heartbeats holds a heartbeat that was answered, but not yet passed to raft. One is enough, so others are dropped.
	heartbeats chan raft.RPC
	waiting    chan raft.RPC             // heartbeats that only raft can answer
	done       chan struct{}             // closed when Run ends
	raft       atomic.Pointer[raft.Raft] // nil until Attach

	// The field `awaited` is the time at which raft began to wait for the next bytes of an incoming snapshot. It counts
	// nanoseconds since the time in the field `made`, and is 0 while raft is not waiting.
	awaited atomic.Int64
	made    time.Time

	// patience returns how long a follower that does not respond still counts as alive. If it returns 0, raft's leader lease
	// decides that.
	patience func() time.Duration
	// moment limits the retries of a vote, and the leader's silence during a replay. It is well below the election timeout, and
	// above the interval of heartbeats.
	moment   time.Duration
	contacts contacts
	// The map `away` has an entry for each follower whose replication waits in awaitReturn. The key is the follower's id,
	// and the value is a channel. When the follower next answers a heartbeat, the entry is removed and the channel is
	// closed.
	away sync.Map

	plannedTerm atomic.Uint64 // see Planned
}

// NewTransport wraps t, which must also implement raft.WithPreVote and raft.WithClose.
func NewTransport(t raft.Transport, logs *Log, removals *Removals, patience func() time.Duration,
	electionTimeout time.Duration) *Transport {
	return &Transport{
		closableTransport: t.(closableTransport),
		logs:              logs,
		removals:          removals,
		passed:            make(chan raft.RPC),
		heartbeats:        make(chan raft.RPC, 1),
		waiting:           make(chan raft.RPC),
		done:              make(chan struct{}),
		made:              time.Now(),
		patience:          patience,
		moment:            electionTimeout / 3,
		contacts:          contacts{byID: make(map[raft.ServerID]*contact)},
	}
}

// Attach tells the transport which raft uses it. Call it once that raft has started.
func (t *Transport) Attach(r *raft.Raft) { t.raft.Store(r) }

// term returns raft's current term, or 0 before Attach.
func (t *Transport) term() uint64 {
	if r := t.raft.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

func (t *Transport) committed() uint64 { return committedIndex(t.raft.Load()) }

// committedIndex returns the index of the last entry that raft knows to be committed, or 0 if r is nil. Loading a snapshot raises
// only raft's applied index.
func committedIndex(r *raft.Raft) uint64 {
	if r == nil {
		return 0
	}
	return max(r.CommitIndex(), r.AppliedIndex())
}

// Wait waits for the heartbeats that are still in flight. Raft must have shut down, so that it sends no more.
func (t *Transport) Wait() { t.contacts.asking.Wait() }

// AppendEntries implements raft.Transport. While t.patience returns more than 0, the call for a heartbeat may return before
// the follower has responded. The type contacts explains why.
func (t *Transport) AppendEntries(id raft.ServerID, to raft.ServerAddress,
	request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	if err := t.removals.await(id, request); err != nil {
		return err
	}
	// In raft (1.8.0), a leader's replication keeps running after its term has ended, and reads the log while the next
	// leader overwrites it. A request that is built then may mix entries of both leaders, and must not be sent. This node
	// adopts the new term before the next leader can change its log. So if the request's term is still the current one, the
	// request has no such mix.
	if r := t.raft.Load(); r != nil && r.CurrentTerm() != request.Term {
		return raft.ErrLeadershipLost
	}
	t.limitCommit(request)
	patience := t.patience()
	if patience == 0 || !IsHeartbeat(request) {
		return t.send(id, to, request, reply)
	}
	ok, err := t.contacts.heartbeat(id, request.Term, patience, func() (bool, error) {
		var r raft.AppendEntriesResponse
		err := t.send(id, to, request, &r)
		return r.Success, err
	})
	reply.Term = request.Term
	reply.Success = ok
	return err
}

// send sends entries or a heartbeat.
func (t *Transport) send(id raft.ServerID, to raft.ServerAddress,
	request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	err := t.closableTransport.AppendEntries(id, to, request, reply)
	switch heartbeat := IsHeartbeat(request); {
	case err != nil && !heartbeat:
		t.awaitReturn(id, request.Term)
	case err == nil && heartbeat:
		if back, ok := t.away.LoadAndDelete(id); ok {
			close(back.(chan struct{}))
		}
	}
	return err
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress,
	request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.closableTransport.InstallSnapshot(id, to, request, reply, data)
	if err != nil {
		if file, ok := data.(io.Closer); ok {
			_ = file.Close() // an open snapshot would keep its disk space for as long as the follower is away
		}
		t.awaitReturn(id, request.Term)
	}
	return err
}

// awaitReturn blocks after a failed request, so that raft learns of the failure only when the follower answers a heartbeat,
// the follower is removed, or the term ends. Otherwise raft (1.8.0) would double its backoff with each failure, up to 10 s,
// and answered heartbeats do not end the backoff. A follower that has come back would then look healthy, but get no entries
// for that long.
func (t *Transport) awaitReturn(id raft.ServerID, term uint64) {
	back, _ := t.away.LoadOrStore(id, make(chan struct{}))
	for r := t.raft.Load(); r != nil && r.State() == raft.Leader && r.CurrentTerm() == term; {
		if !isMember(r.GetConfiguration().Configuration(), id) {
			t.away.Delete(id)
			return
		}
		select {
		case <-back.(chan struct{}):
			return
		case <-t.done:
			return
		case <-time.After(awayCheckEvery):
		}
	}
}

// limitCommit lowers the commit index of a request, so that the follower applies only entries that meet both conditions:
//   - This node has flushed the entry to its disk; see [Log].
//   - The entry does not come after the request's last entry. Beyond that point, the follower may still have entries from a
//     failed leader. Raft (1.8.0) would apply them, because it limits the commit index by the end of the follower's log,
//     and not by the end of the request.
func (t *Transport) limitCommit(request *raft.AppendEntriesRequest) {
	lastSent := request.PrevLogEntry + uint64(len(request.Entries))
	if limit := t.logs.Flushed(lastSent); request.LeaderCommitIndex > limit {
		request.LeaderCommitIndex = limit // raft sets the field again for each request
	}
}

// SetHeartbeatHandler implements raft.Transport. Instead of raft's handler it installs one that does not change raft's
// state.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.closableTransport.SetHeartbeatHandler(t.heartbeat)
}

// heartbeat handles an incoming heartbeat. It answers one from the current leader itself, and leaves any other to raft.
func (t *Transport) heartbeat(rpc raft.RPC) {
	request, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if r := t.raft.Load(); ok && r != nil && follows(r, request) {
		rpc.Respond(&raft.AppendEntriesResponse{Term: request.Term, Success: true}, nil)
		select {
		case t.heartbeats <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
		default:
		}
		return
	}
	select {
	case t.waiting <- rpc:
	case <-t.done:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	}
}

// IsHeartbeat tells heartbeats from entries in the same way as raft's own transport.
func IsHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.Term != 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// follows reports whether this node already follows the sender of a heartbeat in its term.
func follows(r *raft.Raft, heartbeat *raft.AppendEntriesRequest) bool {
	_, leader := r.LeaderWithID()
	return r.State() == raft.Follower && leader == raft.ServerID(heartbeat.ID) && r.CurrentTerm() == heartbeat.Term
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.passed }

// Run passes incoming messages to raft until ctx ends. For each message, it first calls the function `see`. If `see` returns
// an error, Run rejects the message and ends. Otherwise Run calls the function `answer`. If `answer` returns true, it has
// answered the message itself, and raft does not get the message.
func (t *Transport) Run(ctx context.Context, see func(*raft.RPC) error, answer func(*raft.RPC) bool) {
	defer close(t.done)
	steps := replay{maxSilence: t.moment}
	late := latePreVotes{}
	for {
		rpc, ok := t.receive(ctx, &steps)
		if !ok {
			return
		}
		if err := see(&rpc); err != nil {
			rpc.Respond(nil, err)
			return
		}
		if rpc.Reader != nil {
			rpc.Reader = awaitedReader{rpc.Reader, t}
		}
		if answer(&rpc) {
			continue
		}
		t.notePlannedElection(rpc.Command)
		if request, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
			rpc.Command = steps.limit(request, t.committed())
		}
		if request, ok := rpc.Command.(*raft.RequestVoteRequest); ok && !request.LeadershipTransfer {
			request.ID = t.asVoter(request.ID)
		}
		if request, ok := rpc.Command.(*raft.RequestPreVoteRequest); ok {
			rpc.Respond(t.preVote(ctx, request, late))
			continue
		}
		select {
		case t.passed <- rpc:
		case <-ctx.Done():
			rpc.Respond(nil, raft.ErrTransportShutdown)
		}
	}
}

// receive returns the next incoming message, or false if ctx has ended. While it waits, it passes the steps of a replay to raft.
func (t *Transport) receive(ctx context.Context, steps *replay) (raft.RPC, bool) {
	for {
		var toRaft chan raft.RPC // nil, and so never ready, unless a step is due
		var outcome chan raft.RPCResponse
		step := steps.next(t.committed())
		if step != nil {
			toRaft = t.passed
			outcome = make(chan raft.RPCResponse, 1)
		}

		select {
		case toRaft <- raft.RPC{Command: step, RespChan: outcome}:
			steps.outcome = outcome
		case response := <-steps.outcome:
			steps.ended(response)
		case rpc := <-t.closableTransport.Consumer():
			return rpc, true
		case rpc := <-t.waiting:
			return rpc, true
		case rpc := <-t.heartbeats:
			return rpc, true
		case <-ctx.Done():
			return raft.RPC{}, false
		}
	}
}

// notePlannedElection checks whether command is a leader's request that this node start an election, marked by MarkPlanned.
// If so, it remembers the term of that election for Planned.
func (t *Transport) notePlannedElection(command any) {
	request, ok := command.(*raft.TimeoutNowRequest)
	if !ok || len(request.ID) == 0 {
		return
	}
	if r := t.raft.Load(); r != nil {
		t.plannedTerm.Store(r.CurrentTerm() + 1)
	}
}

// MarkPlanned marks a request for an election as a planned transfer of leadership. The mark is the sender's id, in a field
// that raft (1.8.0) ignores.
func MarkPlanned(request *raft.TimeoutNowRequest, from raft.ServerID) { request.ID = []byte(from) }

// Planned reports whether this node started the election for the given term because the leader was transferring its
// leadership to this node.
func (t *Transport) Planned(term uint64) bool { return t.plannedTerm.Load() == term }

// awaitedReader reads an incoming snapshot, and sets Transport.awaited for the duration of each Read.
type awaitedReader struct {
	io.Reader
	transport *Transport
}

// Read implements io.Reader.
func (r awaitedReader) Read(p []byte) (int, error) {
	r.transport.awaited.Store(max(1, int64(time.Since(r.transport.made))))
	defer r.transport.awaited.Store(0)
	return r.Reader.Read(p)
}

// Awaits returns how long raft has been waiting for the next bytes of an incoming snapshot, or 0 if it is not waiting.
func (t *Transport) Awaits() time.Duration {
	since := t.awaited.Load()
	if since == 0 {
		return 0
	}
	return time.Since(t.made) - time.Duration(since)
}
