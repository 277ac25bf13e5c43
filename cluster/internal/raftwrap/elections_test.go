package raftwrap

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestStaleRequestsAreRepeatedOnlyInTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failures  int
		takes     time.Duration
		wantSent  int
		wantError bool
	}{
		"a live connection": {wantSent: 1},
		"a stale pool":      {failures: MaxIdleConns, wantSent: MaxIdleConns + 1},
		"a dead peer":       {failures: 100, wantSent: MaxIdleConns + 1, wantError: true},
		"a hung peer":       {failures: 100, takes: time.Second, wantSent: 1, wantError: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, transport := newVoters()
				sent := 0
				err := transport.pastStaleConns(func() error {
					time.Sleep(c.takes)
					sent++
					if sent <= c.failures {
						return io.EOF
					}
					return nil
				})
				if sent != c.wantSent || (err != nil) != c.wantError {
					t.Errorf("sent %d times, with the error %v", sent, err)
				}
			})
		})
	}
}

// TestLatePreVoteIsDeniedOnce asks a candidate for pre-votes while it waits for its own votes.
func TestLatePreVoteIsDeniedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		voters, watched := newVoters()
		defer close(voters.arrive)
		watched.Attach(startRaft(t, watched, "n0", "n1", "n2"))
		go watched.Run(t.Context(), func(*raft.RPC) error { return nil }, func(*raft.RPC) bool { return false })
		term := <-voters.asked
		synctest.Wait()

		for _, step := range []struct {
			name      string
			candidate string
			term      uint64
			want      bool
		}{
			{"the term that has begun", "n1", term, false},
			{"the same request again", "n1", term, true},
			{"another candidate", "n2", term, false},
			{"the next term", "n1", term + 1, true},
		} {
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(step.candidate), Addr: []byte(step.candidate)}
			request := &raft.RequestPreVoteRequest{RPCHeader: header, Term: step.term, LastLogIndex: 1, LastLogTerm: 1}
			responses := make(chan raft.RPCResponse, 1)
			watched.waiting <- raft.RPC{Command: request, RespChan: responses}
			result := <-responses
			if result.Error != nil {
				t.Fatalf("%s: %v", step.name, result.Error)
			}
			if got := result.Response.(*raft.RequestPreVoteResponse).Granted; got != step.want {
				t.Errorf("%s: granted = %t, want %t", step.name, got, step.want)
			}
		}
	})
}

// TestVotesForUnknownCandidates asks a node for its vote in one term, in the names of nodes that it has never heard of.
func TestVotesForUnknownCandidates(t *testing.T) {
	t.Parallel()
	const term = 5
	header := func(id string) raft.RPCHeader {
		return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
	}
	vote := func(id string) *raft.RequestVoteRequest {
		return &raft.RequestVoteRequest{RPCHeader: header(id), Term: term, LastLogIndex: 1, LastLogTerm: 1}
	}
	behind := vote("new")
	behind.LastLogIndex = 0
	transfer := vote("new")
	transfer.LeadershipTransfer = true

	for name, c := range map[string]struct {
		before  any // a request that the node gets first
		request *raft.RequestVoteRequest
		want    bool
	}{
		"without a leader":                 {nil, vote("new"), true},
		"the same candidate again":         {vote("new"), vote("new"), true},
		"after another unknown candidate":  {vote("other"), vote("new"), false},
		"after a known candidate":          {vote("n1"), vote("new"), false},
		"a known one after an unknown one": {vote("new"), vote("n1"), false},
		"with a shorter log":               {nil, behind, false},
		"in a transfer":                    {nil, transfer, false},
		"with a leader":                    {&raft.AppendEntriesRequest{RPCHeader: header("n1"), Term: term - 1}, vote("new"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, watched := newVoters()
				watched.Attach(startRaft(t, watched, "n0", "n1", "n2"))
				go watched.Run(t.Context(), func(*raft.RPC) error { return nil }, func(*raft.RPC) bool { return false })
				ask := func(request any) any {
					responses := make(chan raft.RPCResponse, 1)
					watched.waiting <- raft.RPC{Command: request, RespChan: responses}
					result := <-responses
					assert.Must(t, result.Error)
					return result.Response
				}
				if c.before != nil {
					ask(c.before)
				}
				assert.Equal(t, "granted", ask(c.request).(*raft.RequestVoteResponse).Granted, c.want)
			})
		})
	}
}
