package raftwrap

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestStepsOfAReplay(t *testing.T) {
	t.Parallel()
	entry := []*raft.Log{{Index: 201, Term: 3}}
	for name, c := range map[string]struct {
		request  raft.AppendEntriesRequest
		rejected bool     // raft rejects the first step
		want     []uint64 // the commit indexes that raft gets, if it begins at 10
	}{
		"a usual request":         {request: raft.AppendEntriesRequest{PrevLogEntry: 74, LeaderCommitIndex: 74}, want: []uint64{74}},
		"a heartbeat":             {want: []uint64{0}},
		"the whole log":           {request: raft.AppendEntriesRequest{PrevLogEntry: 200, LeaderCommitIndex: 200}, want: []uint64{74, 138, 200}},
		"with an entry":           {request: raft.AppendEntriesRequest{Entries: entry, LeaderCommitIndex: 201}, want: []uint64{74, 138, 201}},
		"beyond the matching log": {request: raft.AppendEntriesRequest{PrevLogEntry: 100, LeaderCommitIndex: 200}, want: []uint64{74, 100}},
		"a rejected step": {
			request: raft.AppendEntriesRequest{PrevLogEntry: 200, LeaderCommitIndex: 200}, rejected: true, want: []uint64{74, 138},
		},
	} {
		t.Run(name, func(t *testing.T) {
			steps := replay{maxSilence: time.Hour}
			first := steps.limit(&c.request, 10)
			if len(first.Entries) != len(c.request.Entries) {
				t.Fatalf("the request has %d entries left", len(first.Entries))
			}
			got := []uint64{first.LeaderCommitIndex}
			for step := steps.next(got[0]); step != nil; step = steps.next(step.LeaderCommitIndex) {
				followsEntry := step.PrevLogEntry == entry[0].Index && step.PrevLogTerm == entry[0].Term
				if len(step.Entries) > 0 || followsEntry != (len(c.request.Entries) > 0) {
					t.Fatalf("the step is %+v", step)
				}
				got = append(got, step.LeaderCommitIndex)
				steps.ended(raft.RPCResponse{Response: &raft.AppendEntriesResponse{Success: !c.rejected}})
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
