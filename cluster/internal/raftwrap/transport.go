package raftwrap

import (
	"context"
	"io"
	"slices"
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
// Raft (1.8.0) would handle heartbeats on the transport's goroutine. There they change the term and the state under a
// candidate that waits for votes. The candidate then counts a vote of the old term for the new one, and leads a term
// that already has a leader. So raft's own handler is never installed.
//
// But heartbeats must not wait either. While followers write to slow disks or install a snapshot, their leader would
// lose its lease and step down. So Transport answers a heartbeat at once if it tells this node nothing new, and
// passes it to raft later.
type Transport struct {
	closableTransport
	logs   *Log
	passed chan raft.RPC
	// heartbeats holds the newest heartbeat that was answered but not yet passed to raft. One is enough.
	heartbeats chan raft.RPC
	waiting    chan raft.RPC // heartbeats that only raft can answer
	done       chan struct{} // closed when Run ends
	raft       atomic.Pointer[raft.Raft]

	// awaited is since when raft has waited for the next part of a snapshot, in nanoseconds since made; 0 if it does
	// not wait.
	awaited atomic.Int64
	made    time.Time

	patience func() time.Duration // how long silent followers count as alive; 0 leaves it to raft
	contacts contacts
	// away has a channel for each follower whose replication waits in awaitReturn. An answered heartbeat closes it.
	away sync.Map

	plannedTerm atomic.Uint64 // see Planned
}

// NewTransport wraps t, which must also implement raft.WithPreVote and raft.WithClose.
func NewTransport(t raft.Transport, logs *Log, patience func() time.Duration) *Transport {
	return &Transport{
		closableTransport: t.(closableTransport),
		logs:              logs,
		passed:            make(chan raft.RPC),
		heartbeats:        make(chan raft.RPC, 1),
		waiting:           make(chan raft.RPC),
		done:              make(chan struct{}),
		made:              time.Now(),
		patience:          patience,
		contacts:          contacts{byID: make(map[raft.ServerID]*contact)},
	}
}

// Attach receives the raft that uses this transport, once it has started.
func (t *Transport) Attach(r *raft.Raft) { t.raft.Store(r) }

// Wait waits for the heartbeats that are still in flight. Raft must have shut down, so that it sends no more.
func (t *Transport) Wait() { t.contacts.asking.Wait() }

// AppendEntries implements raft.Transport. The heartbeats of a patient leader do not wait for replies, see contacts.
func (t *Transport) AppendEntries(id raft.ServerID, to raft.ServerAddress,
	request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	// Raft's (1.8.0) replication outlives its term, and reads the log while the next leader overrules it. Such a request may
	// join entries of both leaders. The term changes before the log does, so a request that passes here is of one piece.
	if r := t.raft.Load(); r != nil && r.CurrentTerm() != request.Term {
		return raft.ErrLeadershipLost
	}
	t.limitCommit(request)
	patience := t.patience()
	if patience == 0 || !IsHeartbeat(request) {
		return t.send(id, to, request, reply)
	}
	ok, err := t.contacts.heartbeat(id, patience, func() (bool, error) {
		var r raft.AppendEntriesResponse
		err := t.send(id, to, request, &r)
		return r.Success, err
	})
	reply.Term, reply.Success = request.Term, ok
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

// awaitReturn holds a failure back from raft until the follower answers a heartbeat, is removed, or the term ends. Raft
// (1.8.0) doubles its pause with each failure, up to 10 s, and heartbeats do not end it. A follower that is back would
// look healthy for that long, and get no entries.
func (t *Transport) awaitReturn(id raft.ServerID, term uint64) {
	back, _ := t.away.LoadOrStore(id, make(chan struct{}))
	for r := t.raft.Load(); r != nil && r.State() == raft.Leader && r.CurrentTerm() == term; {
		if !slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id }) {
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

// limitCommit lowers the commit index of a request to what the follower may apply:
//   - Only entries that this node has flushed, see Log.
//   - Only entries up to the last one of the request. Behind it the follower may have entries of a failed leader, and raft
//     (1.8.0) would apply those: it limits the index by the end of the follower's log, not by the end of the request.
func (t *Transport) limitCommit(request *raft.AppendEntriesRequest) {
	if limit := t.logs.Flushed(request.PrevLogEntry + uint64(len(request.Entries))); request.LeaderCommitIndex > limit {
		request.LeaderCommitIndex = limit // raft sets it anew for each request
	}
}

// SetHeartbeatHandler implements raft.Transport. Instead of raft's handler it installs one that does not change raft's
// state.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.closableTransport.SetHeartbeatHandler(t.heartbeat)
}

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

// Run passes messages to raft, after see has checked them, until ctx ends or see returns an error. answer reports whether
// it has answered a message in raft's place.
func (t *Transport) Run(ctx context.Context, see func(*raft.RPC) error, answer func(*raft.RPC) bool) {
	defer close(t.done)
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.closableTransport.Consumer():
		case rpc = <-t.waiting:
		case rpc = <-t.heartbeats:
		case <-ctx.Done():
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
		if request, ok := rpc.Command.(*raft.TimeoutNowRequest); ok && len(request.ID) > 0 {
			if r := t.raft.Load(); r != nil {
				t.plannedTerm.Store(r.CurrentTerm() + 1)
			}
		}
		select {
		case t.passed <- rpc:
		case <-ctx.Done():
			rpc.Respond(nil, raft.ErrTransportShutdown)
		}
	}
}

// MarkPlanned marks a request for an election as a planned transfer of leadership, by naming its sender. Raft (1.8.0) ignores that field.
func MarkPlanned(request *raft.TimeoutNowRequest, from raft.ServerID) { request.ID = []byte(from) }

// Planned reports whether this node called the election of a term because the leader transferred its leadership.
func (t *Transport) Planned(term uint64) bool { return t.plannedTerm.Load() == term }

// awaitedReader notes while raft waits for data.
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

// Awaits returns how long raft has waited for the next part of a snapshot.
func (t *Transport) Awaits() time.Duration {
	since := t.awaited.Load()
	if since == 0 {
		return 0
	}
	return time.Since(t.made) - time.Duration(since)
}
