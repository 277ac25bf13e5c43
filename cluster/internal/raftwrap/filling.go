package raftwrap

import "github.com/hashicorp/raft"

const (
	// RaftBatchEntries is the value for raft's setting MaxAppendEntries. Raft (1.8.0) holds that many entries in memory for
	// each request, and for each batch in the queue of the state machine. It has no limit on their bytes, so large entries
	// could use too much memory. With the value 1, raft handles one entry at a time. [FillingTransport] and [Backlog] form
	// the batches instead, and they do limit the bytes.
	RaftBatchEntries = 1
	// MaxAppendEntries is the most entries that a leader sends in one request.
	MaxAppendEntries = 64
	// fullRequestBytes is the size at which a request is full, and gets no further entry.
	fullRequestBytes = 4 << 20
)

// FillingTransport adds entries to raft's AppendEntries requests. Raft puts a single entry into each request (see
// RaftBatchEntries), and FillingTransport appends the entries that follow it in the log. Otherwise a follower would get one
// entry for each round trip, and never catch up over a slow link.
//
// Raft notices the added entries, because it reads the follower's progress from the request's entries only after the
// response has arrived.
type FillingTransport struct {
	*Transport
	// Log is where the added entries are read. It must be the same view of the log that raft reads. After a backup was
	// restored, that view leaves out the entries up to the restored snapshot, because some of them may never have been
	// committed and must not be sent (see snaplog.Watch.Log).
	Log raft.LogStore
}

// AppendEntries implements raft.Transport. Transport checks the request after it was filled.
func (t FillingTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress,
	request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	if r := t.raft.Load(); r != nil && len(request.Entries) > 0 {
		request.Entries = fill(request.Entries, t.Log, r.LastIndex())
	}
	return t.Transport.AppendEntries(id, to, request, reply)
}

// fill extends a request's entries with the entries that follow them in the log. It stops when the request is full, or ends
// with the entry at lastIndex.
func fill(entries []*raft.Log, log raft.LogStore, lastIndex uint64) []*raft.Log {
	var bytes int64
	for _, entry := range entries {
		bytes += EntryBytes(entry)
	}
	for len(entries) < MaxAppendEntries && bytes < fullRequestBytes {
		index := entries[len(entries)-1].Index + 1
		if index > lastIndex {
			break
		}
		next := new(raft.Log)
		if log.GetLog(index, next) != nil {
			break // raft reads this entry for its next request, and handles the error then
		}
		entries = append(entries, next)
		bytes += EntryBytes(next)
	}
	return entries
}
