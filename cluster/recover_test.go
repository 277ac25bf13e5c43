package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// orphan is the data directory of a node whose cluster has lost its majority: a snapshot, entries behind it, and a
// configuration with two nodes more than there are.
func orphan(t *testing.T) (dir string, before Status, ids []fsm.RecordID) {
	t.Helper()
	dir, before, ids = snapshottedDir(t)
	store := openLog(t, dir, *logStoreFlag)
	defer store.Close()
	last, err := store.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var entry raft.Log
	if err := store.GetLog(last, &entry); err != nil {
		t.Fatal(err)
	}
	var members raft.Configuration
	for i := range 3 {
		members.Servers = append(members.Servers, raft.Server{
			ID: raft.ServerID(fmt.Sprintf("n%d", i)), Address: raft.ServerAddress(fmt.Sprintf("127.0.0.1:%d", i+1)),
		})
	}
	err = guarded(store, &fatals{}).StoreLog(&raft.Log{
		Index: last + 1, Term: entry.Term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members),
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir, before, ids
}

// prepare leaves a plan for a cluster of this node alone.
func prepare(t *testing.T, dir string) Survey {
	t.Helper()
	s, err := prepareWith(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func prepareWith(t *testing.T, dir string, peers ...RecoveryPeer) (Survey, error) {
	t.Helper()
	s, _, err := PrepareRecovery(t.Context(), Config{DataDir: dir, Version: "test"}, RecoveryOptions{Peers: peers, At: time.Now()})
	return s, err
}

// stores opens what a recovery works on. close is safe to call twice.
func stores(t *testing.T, dir string) (store logstore.Store, snapshots *snapshotStore, done func()) {
	t.Helper()
	store = openLog(t, dir, *logStoreFlag)
	snapshots, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return store, snapshots, func() { _ = store.Close() }
}

// carryOut does what Open does with a plan.
func carryOut(t *testing.T, dir string) error {
	t.Helper()
	store, snapshots, done := stores(t, dir)
	defer done()
	return applyRecovery(Config{DataDir: dir}.withDefaults(), handshakeOf(t, dir), store, snapshots)
}

// handshakeOf returns the handshake of the directory's node.
func handshakeOf(t *testing.T, dir string) *handshake {
	t.Helper()
	hs, err := openHandshake(Config{DataDir: dir}.withDefaults())
	if err != nil {
		t.Fatal(err)
	}
	return hs
}

// checkRecovered opens the node and compares what it serves with what there was.
func checkRecovered(t *testing.T, dir string, before Status, ids []fsm.RecordID, epoch uint64) {
	t.Helper()
	n := openNode(t, Config{DataDir: dir})
	waitForLeader(t, n)
	for i, id := range ids {
		want := fsm.StateLocked
		if i%2 == 0 {
			want = fsm.StateCompleted
		}
		if v, _, err := n.Read(t.Context(), id); err != nil || v.State != want {
			t.Errorf("record %d: %v, %v", i, v.State, err)
		}
	}
	if s := n.Status(); s.Records != before.Records || s.Locks != before.Locks {
		t.Errorf("%d records and %d locks, there were %d and %d", s.Records, s.Locks, before.Records, before.Locks)
	}
	id := fsm.RecordID{Tenant: ids[0].Tenant, Scope: "orders", Key: "after"}
	if got := n.Status().ClusterID; got != recoveredID(before.ClusterID, []RecoveryPeer{{ID: "n0"}}) ||
		got != n.handshake.binding.clusterID() {
		t.Errorf("the node is of cluster %s by its state, of %s by its file, and was of %s", got, n.handshake.binding.clusterID(),
			before.ClusterID)
	}
	if got := mustPropose(t, n, claim(id, "owner")); got.Outcome != fsm.Granted || got.Fence>>40 != epoch {
		t.Errorf("%v, fence %d of epoch %d, want epoch %d", got.Outcome, got.Fence, got.Fence>>40, epoch)
	}
	servers := n.clusterView.servers()
	if len(servers) != 1 || servers[0].ID != "n0" {
		t.Errorf("the cluster is %v", servers)
	}
	closeNode(t, n)
}

func TestRecover(t *testing.T) {
	t.Parallel()
	dir, before, ids := orphan(t)
	found, err := SurveyDirectory(dir)
	if err != nil {
		t.Fatal(err)
	}
	assert.Equal(t, "node", found.NodeID, "n0")
	assert.NotEqual(t, "cluster", found.ClusterID, "")
	assert.Equal(t, "epoch", found.Epoch, 1)
	assert.Equal(t, "records", found.Records, 3)
	assert.Equal(t, "locks", found.Locks, 3)
	assert.Equal(t, "tenants", found.Tenants, 1)
	assert.Equal(t, "members", len(found.Members), 3)
	assert.Equal(t, "configuration's index", found.ConfigurationIndex, found.LastIndex)
	assert.NotEqual(t, "snapshot's index", found.SnapshotIndex, 0)
	assert.Less(t, "snapshot's index", found.SnapshotIndex, found.LastIndex)
	assert.NotEqual(t, "last term", found.LastTerm, 0)
	assert.Equal(t, "planned", found.Planned, false)
	if t.Failed() {
		t.FailNow()
	}
	if planned := prepare(t, dir); !reflect.DeepEqual(planned, found) {
		t.Errorf("found %+v, planned for %+v", found, planned)
	}
	if found, err := SurveyDirectory(dir); err != nil || !found.Planned {
		t.Errorf("%+v %v", found, err)
	}
	checkRecovered(t, dir, before, ids, 2)
	if _, err := os.Stat(filepath.Join(dir, recoveryFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the plan is still there: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, recoveredFile)); err != nil {
		t.Error(err)
	}
	checkRecoveredAgain(t, dir, before, ids)
	n := openNode(t, Config{DataDir: dir})
	for _, lost := range []string{"n1", "n2"} {
		waitFor(t, lost+" to be removed", func() bool {
			m := n.Directory().Member(lost)
			return m != nil && m.Removed()
		})
	}
}

// TestRecoverEndsARestore: what was being restored is the state of the cluster once it is recovered.
func TestRecoverEndsARestore(t *testing.T) {
	t.Parallel()
	dir, _, _ := orphan(t)
	prepare(t, dir)
	store, snapshots, done := stores(t, dir)
	defer done()
	last, term, err := endOfLog(store, snapshots)
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	_, found, err := snapstore.Open(dir, log, storeLogger(log))
	if err != nil {
		t.Fatal(err)
	}
	found = append(found, snapstore.Meta{Index: last, Term: term, Restored: true})
	snapshots.Store = snaplog.New(snapshots.files, found, snapshots.erasures, log)
	if err := applyRecovery(Config{DataDir: dir}.withDefaults(), handshakeOf(t, dir), store, snapshots); err != nil {
		t.Fatal(err)
	}
	if got := snapshots.Restored(); got != nil {
		t.Errorf("%+v counts as restored still", got)
	}
}

// TestRecoverWithAClockBehind: snapshots of the same entry are told apart by when they were written. If the clock says
// that a new one is older, raft would go on with the old one, and that must not go unnoticed.
func TestRecoverWithAClockBehind(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir, _, _ := orphan(t)
	prepare(t, dir)
	if err := carryOut(t, dir); err != nil { // now everything is in a snapshot
		t.Fatal(err)
	}
	newest, err := snapstore.Newest(filepath.Join(dir, snapstore.Dir))
	if err != nil {
		t.Fatal(err)
	}
	order, _ := snapstore.Order(filepath.Base(newest))
	future := fmt.Sprintf("%d-%d-%d", order[0], order[1], order[2]+uint64(time.Hour.Milliseconds()))
	rewrite(t, filepath.Join(newest, "meta.json"), func(b []byte) []byte {
		return bytes.ReplaceAll(b, []byte(filepath.Base(newest)), []byte(future))
	})
	if err := os.Rename(newest, filepath.Join(dir, snapstore.Dir, future)); err != nil {
		t.Fatal(err)
	}
	if _, err := prepareWith(t, dir, RecoveryPeer{"n0", "10.0.0.1:4100"}); err != nil {
		t.Fatal(err)
	}
	if err := carryOut(t, dir); err == nil || !strings.Contains(err.Error(), "this machine's clock") {
		t.Errorf("%v", err)
	}
	if found, err := SurveyDirectory(dir); err != nil || !found.Planned {
		t.Errorf("%+v %v", found, err)
	}
}

// checkRecoveredAgain recovers a directory a second time: the fences rise once more.
func checkRecoveredAgain(t *testing.T, dir string, before Status, ids []fsm.RecordID) {
	t.Helper()
	if s := prepare(t, dir); s.Epoch != 2 {
		t.Errorf("epoch %d", s.Epoch)
	}
	before.Locks++ // of the check before
	n := openNode(t, Config{DataDir: dir})
	waitForLeader(t, n)
	id := fsm.RecordID{Tenant: ids[0].Tenant, Scope: "orders", Key: "again"}
	if got := mustPropose(t, n, claim(id, "owner")); got.Fence>>40 != 3 {
		t.Errorf("a fence of epoch %d", got.Fence>>40)
	}
	if s := n.Status(); s.Records != before.Records || s.Locks != before.Locks+1 {
		t.Errorf("%d records and %d locks", s.Records, s.Locks)
	}
	closeNode(t, n)
}

// TestRecoverChangesNothing: looking does not.
func TestRecoverChangesNothing(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir, _, _ := orphan(t)
	content := func() map[string]string {
		all := make(map[string]string)
		err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			raw, err := os.ReadFile(path)
			all[path] = string(raw)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	before := content()
	if _, err := SurveyDirectory(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := prepareWith(t, dir, RecoveryPeer{"n1", "127.0.0.1:1"}); err == nil {
		t.Error("a plan without this node was written")
	}
	if !reflect.DeepEqual(content(), before) {
		t.Error("something was changed")
	}
}

var errCut = errors.New("the power was cut")

// cutSnapshots fails where a snapshot is begun, in the middle of it, or where it is about to be complete.
type cutSnapshots struct {
	raft.SnapshotStore
	at string
}

func (s *cutSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if s.at == "create" {
		return nil, errCut
	}
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	return &cutSink{sink, s.at}, err
}

// cutSink leaves everything as it is when it fails.
type cutSink struct {
	raft.SnapshotSink
	at string
}

func (s *cutSink) Write(p []byte) (int, error) {
	if s.at == "write" {
		_, _ = s.SnapshotSink.Write(p[:len(p)/2])
		return 0, errCut
	}
	return s.SnapshotSink.Write(p)
}

func (s *cutSink) Close() error {
	if s.at == "close" {
		return errCut
	}
	return s.SnapshotSink.Close()
}

func (s *cutSink) Cancel() error { return errCut }

// cutLogs fails before or after the log is removed.
type cutLogs struct {
	raft.LogStore
	at string
}

func (s *cutLogs) DeleteRange(lo, hi uint64) error {
	if s.at == "delete" {
		return errCut
	}
	return errors.Join(s.LogStore.DeleteRange(lo, hi), errCut)
}

// TestRecoverCutShort cuts a recovery short at every step, once or three times, and lets the next start do it.
func TestRecoverCutShort(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir, before, ids := orphan(t)
	prepare(t, dir)
	cuts := map[string]func(*recovery) error{
		"before anything": func(*recovery) error { return errCut },
		"checked":         func(r *recovery) error { return errors.Join(r.check(), errCut) },
		"left":            func(r *recovery) error { return errors.Join(r.check(), r.leave(), errCut) },
		"verified": func(r *recovery) error {
			return errors.Join(r.check(), r.leave(), r.rewrite(), r.verify(), errCut)
		},
	}
	for _, at := range []string{"create", "write", "close"} {
		cuts["snapshot: "+at] = func(r *recovery) error {
			r.snapshots.Intercept(func(s raft.SnapshotStore) raft.SnapshotStore { return &cutSnapshots{s, at} })
			return errors.Join(r.check(), r.leave(), r.rewrite())
		}
	}
	for _, at := range []string{"delete", "deleted"} {
		cuts["log: "+at] = func(r *recovery) error {
			r.logs = &cutLogs{r.logs, at}
			return errors.Join(r.check(), r.leave(), r.rewrite())
		}
	}
	for name, cut := range cuts {
		for _, times := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, %d times", name, times), func(t *testing.T) {
				t.Parallel()
				dir := copyDir(t, dir)
				for range times {
					cutShort(t, dir, cut)
				}
				checkRecovered(t, dir, before, ids, 2)
			})
		}
	}
}

// cutShort begins a recovery and has it fail with errCut.
func cutShort(t *testing.T, dir string, cut func(*recovery) error) {
	t.Helper()
	store, snapshots, done := stores(t, dir)
	defer done()
	r := newRecovery(Config{DataDir: dir}.withDefaults(), handshakeOf(t, dir), store, snapshots)
	if err := readDocument(filepath.Join(dir, recoveryFile), &r.plan); err != nil {
		t.Fatal(err)
	}
	if err := cut(r); err == nil || !strings.Contains(err.Error(), errCut.Error()) {
		t.Fatalf("it was not cut short: %v", err)
	}
}

// TestRecoveryRefused: a plan that cannot be trusted is not followed, and the node does not start without it either.
func TestRecoveryRefused(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	intact, _, _ := orphan(t)
	prepare(t, intact)
	change := func(f func(*recoveryPlan)) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			path := filepath.Join(dir, recoveryFile)
			var p recoveryPlan
			if err := readDocument(path, &p); err != nil {
				t.Fatal(err)
			}
			f(&p)
			if err := writeDocument(path, p); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, c := range map[string]struct {
		spoil func(*testing.T, string)
		words string
	}{
		"a bit flipped": {func(t *testing.T, dir string) {
			rewrite(t, filepath.Join(dir, recoveryFile), func(b []byte) []byte { b[20] ^= 1; return b })
		}, "damaged"},
		"cut off": {func(t *testing.T, dir string) {
			rewrite(t, filepath.Join(dir, recoveryFile), func(b []byte) []byte { return b[:len(b)-4] })
		}, "damaged"},
		"empty":           {func(t *testing.T, dir string) { rewriteNew(t, filepath.Join(dir, recoveryFile)) }, "damaged"},
		"newer":           {change(func(p *recoveryPlan) { p.Version = 2 }), "format version 2"},
		"another node's":  {change(func(p *recoveryPlan) { p.NodeID, p.Voters[0].ID = "n1", "n1" }), "created for node n1"},
		"without voters":  {change(func(p *recoveryPlan) { p.Voters = nil }), "0 peers"},
		"without an end":  {change(func(p *recoveryPlan) { p.LastIndex = 0 }), "incomplete"},
		"an old epoch":    {change(func(p *recoveryPlan) { p.Epoch = 1 }), "incomplete"},
		"no such epoch":   {change(func(p *recoveryPlan) { p.Epoch = 1 << 20 }), "cannot continue"},
		"log has grown":   {change(func(p *recoveryPlan) { p.LastIndex-- }), "run syllecta recover again"},
		"log of a term":   {change(func(p *recoveryPlan) { p.LastTerm++ }), "run syllecta recover again"},
		"without address": {change(func(p *recoveryPlan) { p.Voters[0].Address = "" }), "host:port"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := copyDir(t, intact)
			c.spoil(t, dir)
			for range 2 {
				err := carryOut(t, dir)
				assert.MustNotEqual(t, "error of the recovery", err, nil)
				assert.ErrorContains(t, err, c.words, recoveryFile)
			}
		})
	}
}

// TestSurveyRefused: what is no stopped node's intact directory.
func TestSurveyRefused(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	intact, before, _ := orphan(t)
	running := copyDir(t, intact)
	store, _, done := stores(t, running)
	defer done()
	_ = store
	neverFormed := t.TempDir()
	closeNode(t, openNode(t, Config{DataDir: neverFormed}))
	damagedSnapshot, damagedLog := copyDir(t, intact), copyDir(t, intact)
	newest, err := snapstore.Newest(filepath.Join(damagedSnapshot, snapstore.Dir))
	if err != nil {
		t.Fatal(err)
	}
	rewrite(t, filepath.Join(newest, "state.bin"), func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
	damageEntry(t, damagedLog, before.AppliedIndex, func(data []byte) { data[len(data)/2] ^= 1 })
	for dir, words := range map[string]string{
		running:                               "another process is using this data directory",
		t.TempDir():                           "not an initialized data directory",
		filepath.Join(t.TempDir(), "nowhere"): "not an initialized data directory",
		neverFormed:                           "never been a member",
		damagedSnapshot:                       "is damaged",
		damagedLog:                            "log entry",
	} {
		if s, err := SurveyDirectory(dir); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%+v, %v does not say %q", s, err, words)
		}
		if _, err := prepareWith(t, dir); err == nil {
			t.Errorf("a plan was made where it should be said: %s", words)
		}
	}
}

func TestRecoveryPeers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		peers []RecoveryPeer
		words string // "" if they are right
	}{
		{[]RecoveryPeer{{"n0", "10.0.0.1:4100"}}, ""},
		{[]RecoveryPeer{{"n1", "n1.example:4100"}, {"n0", "[::1]:4100"}}, ""},
		{nil, "0 peers"},
		{[]RecoveryPeer{{"n0", "10.0.0.1:4100"}, {"n1", "10.0.0.2:4100"}, {"n2", "10.0.0.3:4100"}}, "3 peers"},
		{[]RecoveryPeer{{"n1", "10.0.0.1:4100"}}, "must be one of the peers"},
		{[]RecoveryPeer{{"n0", "10.0.0.1"}}, "host:port"},
		{[]RecoveryPeer{{"n0", ":4100"}}, "host:port"},
		{[]RecoveryPeer{{"n0", "10.0.0.1:4100"}, {"n 1", "10.0.0.2:4100"}}, "peer id"},
		{[]RecoveryPeer{{"n0", "10.0.0.1:4100"}, {"n0", "10.0.0.2:4100"}}, "duplicate"},
		{[]RecoveryPeer{{"n0", "10.0.0.1:4100"}, {"n1", "10.0.0.1:4100"}}, "duplicate"},
	} {
		err := validatePeers("n0", c.peers)
		if c.words == "" {
			assert.NoError(t, fmt.Sprint(c.peers), err)
		} else {
			wantErrorWith(t, fmt.Sprint(c.peers), err, c.words)
		}
	}
}

// securedHosts are hosts whose nodes have certificates.
func securedHosts(t *testing.T, n int) []*host {
	t.Helper()
	ca := newTestCA(t, "nodes")
	hosts := newHosts(t, n, n)
	for _, h := range hosts {
		files := writeNode(t, t.TempDir(), ca.issue(t, nodeTemplate(h.cfg.NodeID)), ca)
		h.cfg.NodeCAFile, h.cfg.NodeCertFile, h.cfg.NodeKeyFile = files.NodeCAFile, files.NodeCertFile, files.NodeKeyFile
	}
	return hosts
}

// TestRecoverBesideTheLiving: a node is not recovered while members that it would leave out answer; neither when that is
// prepared, nor when they are back before it is carried out.
func TestRecoverBesideTheLiving(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := securedHosts(t, 3)
	_, followers := formed(t, startAll(t, hosts))
	h := homeOf(hosts, followers[0])
	var others []*host
	for _, other := range hosts {
		if other != h {
			others = append(others, other)
		}
	}
	closeNode(t, h.node)

	prepare := func(cfg Config, options RecoveryOptions) ([]LeftOut, error) {
		options.At = time.Now()
		_, leftOut, err := PrepareRecovery(t.Context(), cfg, options)
		return leftOut, err
	}
	_, err := prepare(h.cfg, RecoveryOptions{})
	for _, other := range others {
		wantRefused(t, err, ReasonLivingMembers, other.cfg.NodeID+" at "+other.cfg.RaftAddr+" responds", "Nothing was changed")
	}
	_, err = prepare(Config{DataDir: h.cfg.DataDir}, RecoveryOptions{}) // which does not say how to ask
	wantRefused(t, err, ReasonLivingMembers, "--node-cert-file", "--config")
	leftOut, err := prepare(h.cfg, RecoveryOptions{LookOnly: true})
	if assert.NoError(t, "look only", err) && assert.Equal(t, "members left out", len(leftOut), 2) {
		assert.Equal(t, "first member lives", leftOut[0].Living, true)
		assert.Equal(t, "second member lives", leftOut[1].Living, true)
	}
	if _, err := os.Stat(filepath.Join(h.cfg.DataDir, recoveryFile)); err == nil {
		t.Fatal("it was prepared all the same")
	}

	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := PrepareRecovery(interrupted, h.cfg, RecoveryOptions{At: time.Now()}); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted while it asked: %v", err)
	}
	if _, err := os.Stat(filepath.Join(h.cfg.DataDir, recoveryFile)); err == nil {
		t.Fatal("it was prepared although nobody could be asked")
	}

	for _, other := range others {
		closeNode(t, other.node)
	}
	leftOut, err = prepare(h.cfg, RecoveryOptions{})
	assert.Must(t, err)
	assert.MustEqual(t, "first member lives after closing", leftOut[0].Living, false)
	assert.MustEqual(t, "second member lives after closing", leftOut[1].Living, false)
	startAll(t, others)
	for range 2 {
		_, err := Open(t.Context(), h.cfg)
		var refusal *Refusal
		if !errors.As(err, &refusal) {
			t.Fatalf("start: error = %v, want a refusal", err)
		}
		assert.MustEqual(t, "reason", refusal.Reason, ReasonLivingMembers)
		assert.ErrorContains(t, err, recoveryFile)
	}
	if err := os.Remove(filepath.Join(h.cfg.DataDir, recoveryFile)); err != nil {
		t.Fatal(err)
	}
	h.start(t)
	formed(t, []*Node{hosts[0].node, hosts[1].node, hosts[2].node})
}

// TestLeftOutReturns: a member that a recovery has left out comes back as it was. It stays alone, says why, and disturbs
// nobody; neither does it end, for the recovered cluster cannot remove it.
func TestLeftOutReturns(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 2, 2)
	nodes := startAll(t, hosts)
	formed(t, nodes)
	for _, n := range nodes {
		closeNode(t, n)
	}
	prepare(t, hosts[0].cfg.DataDir)
	recovered := hosts[0].start(t)
	waitForLeader(t, recovered)
	back := hosts[1].start(t)
	waitFor(t, "it to say why it is alone", func() bool {
		return slices.ContainsFunc(back.Readiness(), func(c Check) bool {
			return c.Name == "leader" && !c.OK && strings.Contains(c.Detail, "was recovered without the other")
		})
	})
	newTenant(t, recovered)
	if got := recovered.Status(); got.Voters != 1 || back.removed.Load() {
		t.Errorf("%+v", got)
	}
}

// TestCheckLeftOut is who counts as living where a member was.
func TestCheckLeftOut(t *testing.T) {
	t.Parallel()
	p := newTestHandshake("n0", "127.0.0.1:1")
	apart := recoveredID(testCluster, []RecoveryPeer{{ID: "n2"}})
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for name, c := range map[string]struct {
		who    hello
		err    error
		living bool
	}{
		"nobody":                              {hello{}, refused, false},
		"a frozen process":                    {hello{}, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, true},
		"one that wants TLS":                  {hello{}, errNotOurs, true},
		"a member":                            {hello{NodeID: "n2", ClusterID: testCluster, HasState: true}, nil, true},
		"one that was recovered alone":        {hello{NodeID: "n2", ClusterID: apart, HasState: true}, nil, true},
		"a node of another cluster":           {hello{NodeID: "n2", ClusterID: "c9", HasState: true}, nil, false},
		"one that was emptied and would join": {hello{NodeID: "n2", ClusterID: testCluster}, nil, false},
		"a member that has too many callers":  {hello{NodeID: "n2", ClusterID: testCluster, HasState: true}, &Refusal{Reason: ReasonUnreachable}, true},
		"a node of a cluster of another name": {hello{NodeID: "n2", ClusterID: "c9", HasState: true}, &Refusal{Reason: ReasonOtherCluster}, false},
	} {
		if living, answer := p.checkLeftOut(c.who, c.err); living != c.living || answer == "" {
			t.Errorf("%s: living %t, it %s", name, living, answer)
		}
	}
}
