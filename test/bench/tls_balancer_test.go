package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

func TestBalancerRowsAreComparedWithTheSameWorkers(t *testing.T) {
	t.Parallel()
	for row, direct := range map[string]string{"tls-balancer": "syllecta", "go-client-tls-balancer": "go-client"} {
		for _, other := range ourNames {
			want := other == direct
			if got := isComparedWith(row, other); got != want {
				t.Errorf("%s is compared with %s: got %t, want %t", row, other, got, want)
			}
		}
	}
}

func TestBalancerRowsGoThroughHAProxy(t *testing.T) {
	if _, err := findHAProxy(); err != nil {
		testcluster.Missing(t, "%v", err)
	}
	const args = "-only tls-balancer,go-client-tls-balancer -work job -connections 6"
	o, err := parseOptions(strings.Fields(args), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	peers := newPeers(o)
	if len(peers) != 2 {
		t.Fatalf("got %d peers, want 2", len(peers))
	}
	for _, p := range peers {
		if _, err := p.prepare(t.Context(), t.TempDir()); err != nil {
			t.Fatal(err)
		}
		t.Run(p.name(), func(t *testing.T) { checkNeedsHAProxy(t, p, tasks(o)[0]) })
	}
}

// checkNeedsHAProxy checks that a peer's turn succeeds, and that the next one fails once HAProxy has stopped.
func checkNeedsHAProxy(t *testing.T, p peer, job task) {
	s, err := p.start(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer stopAll(s.servers)
	run, hangUp, err := s.connect(t.Context(), job)
	if err != nil {
		t.Fatal(err)
	}
	defer hangUp()
	measure := func() error {
		_, err := run(t.Context(), &meter{servers: pids(s.servers)})
		return err
	}
	// The workers do not retry, so an election on a busy machine fails a turn.
	if err := testcluster.Poll(measure); err != nil {
		t.Fatal(err)
	}

	at := slices.IndexFunc(s.servers, func(s *server) bool { return s.name == "haproxy" })
	if at < 0 {
		t.Fatal("HAProxy is not among the servers whose CPU time is measured")
	}
	stopAll(s.servers[at : at+1])
	if measure() == nil {
		t.Error("the workers reach the nodes without HAProxy")
	}
}
