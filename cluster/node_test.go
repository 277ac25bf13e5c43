package cluster

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestPartsPointOneWay: a part of a node has fields of the parts that stand before it in Node, never of those behind it
// or of Node itself. So its fields tell what it can touch.
func TestPartsPointOneWay(t *testing.T) {
	t.Parallel()
	node := reflect.TypeFor[Node]()
	place := make(map[reflect.Type]int)
	for i := range node.NumField() {
		f := node.Field(i).Type
		if f.Kind() == reflect.Pointer && f.Elem().Kind() == reflect.Struct && strings.HasPrefix(f.Elem().PkgPath(), node.PkgPath()) {
			place[f.Elem()] = i
		}
	}
	for _, part := range []reflect.Type{
		reflect.TypeFor[clusterView](), reflect.TypeFor[handshake](), reflect.TypeFor[State](), reflect.TypeFor[propose.Proposer](),
		reflect.TypeFor[peers](), reflect.TypeFor[leadership](), reflect.TypeFor[membership](), reflect.TypeFor[requests](),
		reflect.TypeFor[backups](),
	} {
		if place[part] == 0 {
			t.Errorf("%s is no part of a node", part)
		}
	}
	for part, at := range place {
		eachFieldType(part, func(path string, used reflect.Type) bool {
			other, isPart := place[used]
			if used == node || isPart && other >= at {
				t.Errorf("%s%s has the type %s, which stands behind it in Node", part.Name(), path, used.Name())
			}
			return isPart || used == node
		})
	}
}

// eachFieldType calls found with the types of this package and of sync/atomic that the fields of a struct lead to. It
// does not look into a type for which found returns true, nor into Config, whose OnLeader receives the node.
func eachFieldType(of reflect.Type, found func(path string, used reflect.Type) (enough bool)) {
	seen := map[reflect.Type]bool{reflect.TypeFor[Config](): true}
	var look func(path string, t reflect.Type)
	look = func(path string, t reflect.Type) {
		if seen[t] {
			return
		}
		seen[t] = true
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Chan:
			look(path, t.Elem())
		case reflect.Map:
			look(path, t.Key())
			look(path, t.Elem())
		case reflect.Func:
			for i := range t.NumIn() {
				look(path, t.In(i))
			}
		case reflect.Struct:
			ours := strings.HasPrefix(t.PkgPath(), reflect.TypeFor[Node]().PkgPath()) || strings.HasPrefix(t.String(), "atomic.Pointer[")
			if !ours || t != of && found(path, t) {
				return
			}
			for i := range t.NumField() {
				look(path+"."+t.Field(i).Name, t.Field(i).Type)
			}
		}
	}
	look("", of)
}

// stalledTerms is a stable store that saves no term until the channel is closed.
type stalledTerms struct {
	raft.StableStore
	resume chan struct{}
}

func (s stalledTerms) SetUint64(key []byte, value uint64) error {
	<-s.resume
	return s.StableStore.SetUint64(key, value)
}

// lineWriter sends each line of a log to a channel, and drops the lines that do not fit.
type lineWriter chan string

func (w lineWriter) Write(line []byte) (int, error) {
	select {
	case w <- string(line):
	default:
	}
	return len(line), nil
}

// TestStalledStartIsLogged covers a supervisor that restarts a node while its disk is still stalled.
func TestStalledStartIsLogged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := logstore.Open(dir, logstore.Options{Kind: logstore.Auto, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	snapshots, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("127.0.0.1:1")
	defer transport.Close()

	lines := make(lineWriter, 1)
	log := slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelError}))
	cfg := Config{DataDir: dir, RaftAddr: "127.0.0.1:1", Logger: log}.withDefaults()
	stable := stalledTerms{store, make(chan struct{})}
	var got string
	go func() {
		defer close(stable.resume)
		select {
		case got = <-lines:
		case <-time.After(testcluster.Patience):
		}
	}()

	n, err := assemble(cfg, deps{
		handshake: newHandshake(cfg, "n0", "", &clusterBinding{}),
		logs:      store, stable: stable, snapshots: snapshots, transport: transport, wall: time.Now,
	})
	<-stable.resume
	if err == nil {
		_ = n.raft.Shutdown().Error()
		n.closeRows()
	}
	if want := "the node cannot start"; !strings.Contains(got, want) {
		t.Errorf("the log has %q, want %q; the start returned %v", got, want, err)
	}
}

// TestShutdownWhileOneJoins: a node that wants to join, and has to wait for it, does not hold up a shutdown.
func TestShutdownWhileOneJoins(t *testing.T) {
	t.Parallel()
	leader := openNode(t, Config{NodeID: "n0", BootstrapExpect: 1})
	waitForLeader(t, leader)
	waitFor(t, "the member to be known", func() bool { return len(leader.Directory().Members()) == 1 })
	if _, err := leader.membership.begin(t.Context()); err != nil { // another change goes on for ever
		t.Fatal(err)
	}
	n := openNode(t, Config{NodeID: "n1"})
	answered := make(chan error, 1)
	go func() {
		_, err := n.requestMembership(context.Background(), raft.ServerAddress(leader.cfg.RaftAddr), leader.Status().ClusterID)
		answered <- err
	}()
	waitFor(t, "the visit", func() bool { return bytes.Contains(stacks(), []byte("(*membership).begin")) })
	ctx, cancel := context.WithTimeout(t.Context(), joinTimeout/2)
	defer cancel()
	if err := leader.Shutdown(ctx); err != nil {
		t.Error(err)
	}
	<-answered
}

func stacks() []byte {
	buf := make([]byte, 4<<20)
	return buf[:runtime.Stack(buf, true)]
}

// goroutines returns the stacks of all goroutines that run code of this package, of raft, memberlist or net/rpc, other
// than tests' own.
func goroutines() (stacks []string) {
	buf := make([]byte, 4<<20)
	buf = buf[:runtime.Stack(buf, true)]
	for stack := range bytes.SplitSeq(buf, []byte("\n\n")) {
		s := string(stack)
		ours := slices.ContainsFunc([]string{"/cluster", "hashicorp/", "net/rpc", "bbolt"}, func(part string) bool {
			return strings.Contains(s, part)
		})
		if ours && !strings.Contains(s, "testing.tRunner") {
			stacks = append(stacks, s)
		}
	}
	return stacks
}

// noLeaks fails unless all goroutines end within a while.
func noLeaks(t *testing.T) {
	t.Helper()
	var left []string
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if left = goroutines(); len(left) == 0 {
			return
		}
	}
	t.Errorf("%d goroutines are left, such as\n%s", len(left), left[0])
}

// The tests for leaks, which follow, are not parallel: they count what runs in the whole process.

// TestShutdownLeavesNothing runs a cluster through everything that starts goroutines, and shuts it down.
func TestShutdownLeavesNothing(t *testing.T) {
	noLeaks(t)
	leader, followers := newCluster(t)
	id := fsm.RecordID{Tenant: newTenant(t, leader), Scope: "orders", Key: "1"}
	mustPropose(t, leader, claim(id, "holder"))
	waited := make(chan error)
	go func() {
		_, _, err := leader.Propose(context.Background(), waiting(claim(id, "w")))
		waited <- err
	}()
	waitFor(t, "the waiter", func() bool { return leader.proposer.Waiting(id) == 1 })
	for _, f := range followers {
		if err := f.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := leader.Read(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*Node{followers[0], leader, followers[1]} {
		closeNode(t, n)
		closeNode(t, n) // once more does no harm
	}
	if err := <-waited; err != nil {
		t.Error(err)
	}
	noLeaks(t)
}

// lostEntry is an entry that raft gave up on.
type lostEntry struct{ raft.ApplyFuture }

func (lostEntry) Error() error  { return raft.ErrLeadershipLost }
func (lostEntry) Index() uint64 { return 1 << 40 }

// TestShutdownSettlesSuspects: who waits to learn what became of an entry does not outlive the node.
func TestShutdownSettlesSuspects(t *testing.T) {
	n := openNode(t, Config{}) // in no cluster, so only this test runs its proposer
	n.proposer.Open()
	failed := make(chan error, 1)
	go func() {
		_, _, err := n.Propose(t.Context(), Call{Command: claim(record("1"), "owner")})
		failed <- err
	}()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	n.proposer.Run(ctx, func([]byte, time.Duration) raft.ApplyFuture { stop(); return lostEntry{} }, n.stamp)
	closeNode(t, n)
	waitFor(t, "the call to end", func() bool { return len(failed) > 0 })
	if err := <-failed; !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("got %v", err)
	}
	noLeaks(t)
}

// TestFailedOpenLeavesNothing has Open fail at each stage there is. Afterwards nothing runs, and the ports and the
// directory are free.
func TestFailedOpenLeavesNothing(t *testing.T) {
	testcluster.Long(t)
	noLeaks(t)
	for name, spoil := range map[string]func(t *testing.T, cfg *Config) context.Context{
		"configuration": func(_ *testing.T, cfg *Config) context.Context { cfg.RaftMultiplier = 99; return nil },
		"data directory": func(t *testing.T, cfg *Config) context.Context {
			cfg.DataDir = filepath.Join(cfg.DataDir, "file", "data")
			rewriteNew(t, filepath.Dir(cfg.DataDir))
			return nil
		},
		"identity": func(t *testing.T, cfg *Config) context.Context {
			rewriteNew(t, filepath.Join(cfg.DataDir, "node-id"))
			return nil
		},
		"store": func(t *testing.T, cfg *Config) context.Context {
			_, _ = identity(cfg.DataDir, "n0")
			if err := os.Mkdir(filepath.Join(cfg.DataDir, "raft.db"), 0o700); err != nil {
				t.Fatal(err)
			}
			return nil
		},
		"snapshots": func(t *testing.T, cfg *Config) context.Context {
			rewriteNew(t, filepath.Join(cfg.DataDir, snapstore.Dir))
			return nil
		},
		"raft address": func(_ *testing.T, cfg *Config) context.Context { cfg.RaftAddr = "192.0.2.1:1"; return nil },
		"log": func(t *testing.T, cfg *Config) context.Context {
			store := openLog(t, cfg.DataDir, *logStoreFlag)
			if err := errors.Join(store.StoreLog(&raft.Log{Index: 1, Type: raft.LogCommand}), store.Close()); err != nil {
				t.Fatal(err)
			}
			rewriteNew(t, filepath.Join(cfg.DataDir, "node-id"))
			rewrite(t, filepath.Join(cfg.DataDir, "node-id"), func([]byte) []byte { return []byte("n0\n") })
			return nil
		},
		"gossip address": func(_ *testing.T, cfg *Config) context.Context { cfg.GossipAddr = "192.0.2.1:1"; return nil },
		"cancelled": func(t *testing.T, _ *Config) context.Context {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			return ctx
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := newHosts(t, 1, 1)[0].cfg
			cfg.NodeID = ""
			ctx := spoil(t, &cfg)
			if ctx == nil {
				ctx = t.Context()
			}
			n, err := Open(ctx, cfg)
			if err == nil {
				closeNode(t, n)
				t.Fatal("it did not fail")
			}
			noLeaks(t)
		})
	}
}

// rewriteNew makes an empty file.
func rewriteNew(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}
