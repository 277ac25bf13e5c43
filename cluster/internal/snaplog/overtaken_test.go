package snaplog

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestOvertaken(t *testing.T) {
	t.Parallel()
	// with is a leader's request in a term, behind an entry, with one more entry unless its index is 0.
	with := func(term, prevIndex, prevTerm, index, entryTerm uint64) *raft.AppendEntriesRequest {
		r := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: prevIndex, PrevLogTerm: prevTerm}
		if index != 0 {
			r.Entries = []*raft.Log{{Index: index, Term: entryTerm}}
		}
		return r
	}
	for name, c := range map[string]struct {
		request *raft.AppendEntriesRequest
		want    bool
	}{
		"the leader that restored it goes on":    {with(5, 10, 5, 11, 5), false},
		"another leader that has it":             {with(6, 10, 5, 11, 6), false},
		"another entry in its place":             {with(6, 9, 5, 10, 6), true},
		"another entry before it":                {with(6, 7, 4, 8, 6), true},
		"an entry behind another in its place":   {with(7, 10, 6, 11, 6), true},
		"no entries behind another in its place": {with(7, 10, 6, 0, 0), true},
		"an old entry, from a new leader":        {with(6, 8, 5, 9, 5), false},
		"an old entry in its place":              {with(6, 9, 4, 10, 4), true},
		"entries behind an old one in its place": {with(6, 10, 4, 11, 6), true},
		"a deposed leader":                       {with(4, 9, 4, 10, 4), false},
		"a heartbeat":                            {with(6, 0, 0, 0, 0), false},
	} {
		var s restoredState
		if s.overtaken(c.request) {
			t.Errorf("%s: overtaken without a restored snapshot", name)
		}
		s.note(Meta{Index: 10, Term: 5, Restored: true})
		if got := s.overtaken(c.request); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
		s.note(Meta{Index: 9, Term: 5}) // an older one that took longer to write
		if got := s.overtaken(c.request); got != c.want {
			t.Errorf("%s, after an older snapshot: %t", name, got)
		}
		s.note(Meta{Index: 11, Term: 6})
		if s.overtaken(c.request) {
			t.Errorf("%s: overtaken though a snapshot behind it was taken", name)
		}
	}
}

// TestAdjoin: only what follows on the restored snapshot itself, or on another one that the log does not reach back to, is
// passed on without the entry before it.
func TestAdjoin(t *testing.T) {
	t.Parallel()
	var s restoredState
	there := func(uint64) bool { return false }
	missing := func(index uint64) bool { return index == 20 }
	follows := &raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 10, PrevLogTerm: 5, LeaderCommitIndex: 3}
	if got := s.adjoin(follows, there); got != follows {
		t.Errorf("without a restored snapshot: %+v", got)
	}
	s.note(Meta{Index: 10, Term: 5, Restored: true})
	got := s.adjoin(follows, there)
	assert.Equal(t, "PrevLogEntry", got.PrevLogEntry, 0)
	assert.Equal(t, "PrevLogTerm", got.PrevLogTerm, 0)
	assert.Equal(t, "Term", got.Term, 6)
	assert.Equal(t, "LeaderCommitIndex", got.LeaderCommitIndex, 3)
	assert.Equal(t, "PrevLogEntry of the original request", follows.PrevLogEntry, 10)
	for _, other := range []*raft.AppendEntriesRequest{
		{Term: 6, PrevLogEntry: 11, PrevLogTerm: 5}, {Term: 6, PrevLogEntry: 9, PrevLogTerm: 5}, {Term: 6},
	} {
		if got := s.adjoin(other, there); got != other {
			t.Errorf("%+v became %+v", other, got)
		}
	}
	s.note(Meta{Index: 20, Term: 6})
	behind := &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 20, PrevLogTerm: 6}
	if got := s.adjoin(behind, there); got != behind {
		t.Errorf("%+v became %+v though the log has the entry", behind, got)
	}
	if got := s.adjoin(behind, missing); got.PrevLogEntry != 0 || got.PrevLogTerm != 0 {
		t.Errorf("%+v became %+v", behind, got)
	}
}
