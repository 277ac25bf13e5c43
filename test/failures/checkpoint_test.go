package failures

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	shelfScope = "shelf"
	// A largeResult fills the disk with few requests.
	largeResult = 200 << 10
)

var frequentSnapshots = fmt.Sprintf("--snapshot-threshold=%d", harness.SnapshotEvery)

// shelf is results that cannot be compressed, by their keys.
type shelf struct {
	c      *harness.Cluster
	apiKey string
	bodies map[string][]byte
}

func newShelf(c *harness.Cluster, apiKey string) *shelf {
	return &shelf{c, apiKey, map[string][]byte{}}
}

// save saves results of about that size, and waits until every node has them in a checkpoint.
func (s *shelf) save(t *testing.T, count, size, ttlSeconds int) {
	t.Helper()
	client := harness.NewClient(s.c.Leader().URL(), s.apiKey).Following()
	for range count {
		noise := make([]byte, size*3/4)
		rand.Read(noise)
		put := harness.PutRequest{Scope: shelfScope, Key: rand.Text(), Body: harness.Encode(base64.StdEncoding.EncodeToString(noise)), TTLSeconds: ttlSeconds}
		if a := harness.UntilTold(func() harness.Answer { return client.Put(put) }); a.Outcome != harness.OK {
			t.Fatalf("save: %v", a)
		}
		s.bodies[put.Key] = put.Body
	}
	s.c.AwaitCheckpoints(t, s.apiKey)
}

// claimAll claims every key through a node. Each answer must be the result, or none. It reports whether all were results.
func (s *shelf) claimAll(t *testing.T, n *harness.Node) (all bool) {
	t.Helper()
	client := harness.NewClient(n.URL(), s.apiKey).Following()
	for key, body := range s.bodies {
		a := client.Claim(harness.ClaimRequest{Scope: shelfScope, Key: key})
		if !a.Told() {
			return false
		}
		if !a.Cached || a.Locked || !slices.Equal(a.Record.Body, body) {
			t.Fatalf("a claim of the completed key %s through %s: %.300s", key, n.Name, a.Answer)
		}
	}
	return true
}

// wantAll wants every result through every node that runs.
func (s *shelf) wantAll(t *testing.T) {
	t.Helper()
	for _, n := range s.c.Nodes {
		if n.Running() {
			testcluster.Eventually(t, "all results are replayed through "+n.Name, func() bool { return s.claimAll(t, n) }, s.c.LogTails)
		}
	}
}

// tableSizes returns the sizes of a node's tables by their paths: those of the live store, and those of its snapshots.
func tableSizes(n *harness.Node) map[string]int64 {
	sizes := map[string]int64{}
	for _, pattern := range []string{"rows/*/*.sst", "snapshots/*/rows/*.sst"} {
		paths, _ := filepath.Glob(filepath.Join(n.Dir, pattern)) // the patterns are valid
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil { // or else it was just removed
				sizes[path] = info.Size()
			}
		}
	}
	return sizes
}

// TestJoinUnderLoad lets a node join over a slow link. The leader replaces the checkpoint that is on its way, again and again.
func TestJoinUnderLoad(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	const passing = 3
	c := harness.NewCluster(t, 1, frequentSnapshots)
	leader := c.Leader()
	f := newTrial(t, &harness.Cluster{T: t, Nodes: []*harness.Node{leader}}) // its clients know only the leader
	s := newShelf(c, f.apiKey)
	s.save(t, 80, largeResult, 0)
	stop := f.work(2)
	defer stop()

	joiner := harness.NewNode(t, "joiner", filepath.Dir(leader.Dir), harness.FreePorts(t), "--admin-token-file="+harness.WriteAdminToken(t, t.TempDir()))
	link := newSlowLink(t, joiner.Ports.Raft)
	joiner.Seeds, joiner.Args = []string{leader.Ports.Seed()}, append(joiner.Args, "--raft-advertise="+link.Addr().String())
	c.Nodes = append(c.Nodes, joiner)
	began := time.Now()
	joiner.Start()
	testcluster.Eventually(t, "a transfer begins", func() bool { return link.transfers.Load() > 0 }, c.LogTails)
	for range passing {
		before := harness.NewestSnapshot(t, leader)
		testcluster.Eventually(t, "the leader takes a checkpoint", func() bool { return harness.NewestSnapshot(t, leader) != before }, c.LogTails)
	}
	link.fast.Store(true)
	awaitVote(c, joiner.Name)
	f.awaitAcks(acksBetween / 4)
	stop()

	f.c = c
	f.verify()
	for key, body := range s.bodies {
		if v := harness.NewClient(joiner.URL(), f.apiKey).GetStale(shelfScope, key); !slices.Equal(v.Record.Body, body) {
			t.Fatalf("%s on the new node: %.300s", key, v.Answer)
		}
	}
	if asked, most := strings.Count(joiner.LogText(), "joined the cluster"), 10+5*int(time.Since(began).Seconds()); asked > most {
		t.Errorf("the new node asked %d times to join", asked)
	}
	installed := strings.Count(joiner.LogText(), "installed a snapshot from the leader")
	if begun := link.transfers.Load(); begun != 1 || installed != 1 {
		t.Errorf("%d transfers began, and %d were installed; want one", begun, installed)
	}
}

// slowLink passes connections on to a node. Until it is fast, it lets a transfer trickle.
type slowLink struct {
	net.Listener
	fast      atomic.Bool
	transfers atomic.Int64 // connections on which the mark of a checkpoint has passed
}

func newSlowLink(t *testing.T, to string) *slowLink {
	t.Helper()
	listener, err := net.Listen("tcp", harness.Loopback+":0")
	if err != nil {
		t.Fatal(err)
	}
	l := &slowLink{Listener: listener}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go l.pass(in, to) // it ends with the nodes' processes
		}
	}()
	t.Cleanup(func() { l.Close() })
	return l
}

func (l *slowLink) pass(in net.Conn, to string) {
	defer in.Close()
	out, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer out.Close()
	go func() {
		_, _ = io.Copy(in, out) // the nodes report a broken connection
		in.Close()
	}()
	for piece, transfer := make([]byte, 16<<10), false; ; {
		n, err := in.Read(piece)
		if !transfer && strings.Contains(string(piece[:n]), "\x89SYLROW1") {
			transfer = true
			l.transfers.Add(1)
		}
		if _, failed := out.Write(piece[:n]); err != nil || failed != nil {
			return
		}
		if transfer && !l.fast.Load() {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// TestExpiredResultsLeaveTheDisk sends nothing to a node once its results are in a checkpoint.
func TestExpiredResultsLeaveTheDisk(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	const count = 120
	c := harness.NewCluster(t, 1, frequentSnapshots)
	n, apiKey := c.Leader(), c.NewTenant("shop", 0).Key
	used := func() (sum int64) {
		byName := map[string]int64{} // the links to a table have its name
		for path, size := range tableSizes(n) {
			byName[filepath.Base(path)] = size
		}
		for _, size := range byName {
			sum += size
		}
		return sum
	}
	kept := newShelf(c, apiKey)
	kept.save(t, harness.SnapshotEvery, 1000, 0)
	// On a busy machine, results may expire before they reach a table.
	for ttl := 6; used() < count*largeResult*9/10; ttl *= 2 {
		if time.Duration(ttl)*time.Second > testcluster.Patience {
			t.Fatalf("the tables have only %d bytes", used())
		}
		newShelf(c, apiKey).save(t, count, largeResult, ttl)
	}
	testcluster.Eventually(t, "the disk is given back", func() bool { return used() < count*largeResult/2 },
		func() string { return fmt.Sprint(tableSizes(n)) })
	t.Logf("%d bytes of tables are left", used())
	n.Kill()
	n.Restart()
	kept.wantAll(t)
}
