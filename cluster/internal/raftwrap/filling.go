package raftwrap

import "github.com/hashicorp/raft"

const (
	// RaftBatchEntries is raft's setting MaxAppendEntries. Raft (1.8.0) holds that many entries in memory for each request, and for
	// each batch in the queue of the state machine, whatever their size. So raft handles single entries, and [FillingTransport] and
	// [Backlog] count the bytes.
	RaftBatchEntries = 1
	// MaxAppendEntries is the most entries that a leader sends in one request.
	MaxAppendEntries = 64
	// fullRequestBytes is the size from which a request gets no further entry.
	fullRequestBytes = 4 << 20
)

// FillingTransport adds the following entries to the single entry of each of raft's requests. Otherwise a follower would get one
// entry for each round trip, and never catch up over a slow link. Raft reads the request again after the reply, and so learns how
// far the follower has come.
type FillingTransport struct {
	*Transport
	// Log must be the log as raft sees it, so that a request has no entry that is hidden from raft.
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

// fill appends the following entries of a log, until the request is full or ends with the entry at lastIndex.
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
