package cluster

import "testing"

// TestRemovalKeepsReleasedWording pins the sentence that the released runbook for replacing a node shows.
func TestRemovalKeepsReleasedWording(t *testing.T) {
	t.Parallel()
	r := Removal{NodeID: "node3", Voter: true, Voters: 2, Healthy: 2, Quorum: 2, Safe: true}
	const want = "without node3 there are 2 voters, 2 of them healthy: 0 more may fail"
	if got := r.describe(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
