package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
	"github.com/syllecta/syllecta/test/testcluster"
)

// furnish gives a cluster a tenant with a key, a lock that lives and a completed record, and returns what to look for.
func furnish(t *testing.T, leader *Node) (lock, done fsm.RecordID, granted fsm.Result) {
	t.Helper()
	tenant := newTenant(t, leader)
	mustPropose(t, leader, fsm.CreateKey{Tenant: tenant, PublicID: "key_1", Name: "ci", Hash: [32]byte{7}, Hint: "abcd"})
	lock = fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "locked"}
	done = fsm.RecordID{Tenant: tenant, Scope: "orders", Key: "done"}
	granted = mustPropose(t, leader, claim(lock, "holder"))
	mustPropose(t, leader, claim(done, "holder"))
	mustPropose(t, leader, complete(done, `{"n":1}`))
	return lock, done, granted
}

// newCalmCluster is newCluster with nodes that are in no hurry to elect another leader: a restore is meant to succeed,
// however busy the machine is.
func newCalmCluster(t *testing.T) (leader *Node, followers []*Node) {
	t.Helper()
	return formed(t, startAll(t, calmHosts(t)))
}

func calmHosts(t *testing.T) []*host {
	t.Helper()
	hosts := newHosts(t, 3, 3)
	for _, h := range hosts {
		h.cfg.RaftMultiplier = 5
	}
	return hosts
}

func backupOf(t *testing.T, n *Node) []byte {
	t.Helper()
	var file bytes.Buffer
	info, err := n.Backup(t.Context(), &file)
	if err != nil {
		t.Fatal(err)
	}
	assert.Equal(t, "backup's cluster", info.ClusterID, n.Directory().ClusterID)
	assert.Equal(t, "backup's node", info.NodeID, n.ID())
	assert.NotEqual(t, "backup's index", info.Index, 0)
	assert.NotEqual(t, "backup's epoch", info.Epoch, 0)
	return file.Bytes()
}

func restoreInto(t *testing.T, n *Node, file []byte) Restored {
	t.Helper()
	done, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return done
}

// wantNoSpool checks that no upload is left behind.
func wantNoSpool(t *testing.T, n *Node) {
	t.Helper()
	if left, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, spoolPattern)); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// TestRestore brings a cluster back to a backup that each node in turn has made: records, locks, keys and usage are
// the backup's on every node, fences are above all there ever were, and nothing is taken for damage.
func TestRestore(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCalmCluster(t)
	lock, done, granted := furnish(t, leader)
	for round, source := range append(followers, leader) {
		file := backupOf(t, source)
		later := fsm.RecordID{Tenant: lock.Tenant, Scope: "orders", Key: fmt.Sprint("later ", round)}
		lost := mustPropose(t, leader, claim(later, "late"))
		clockBefore, id := leader.Status().ClockMs, leader.Directory().ClusterID
		r := restoreInto(t, leader, file)
		from := "restored from " + source.ID()
		assert.Equal(t, from+": records", r.Records, 1)
		assert.Greater(t, from+": epoch", r.Epoch, lost.Fence>>40)
		assert.Equal(t, from+": backup's node", r.Backup.NodeID, source.ID())
		if s := leader.Status(); s.ClockMs < clockBefore || s.ClusterID != id {
			t.Errorf("after the restore: %+v, the clock was %d", s, clockBefore)
		}
		for _, n := range append(followers, leader) {
			if err := n.CatchUp(t.Context()); err != nil {
				t.Fatal(err)
			}
			if v, _, _ := n.ReadStale(done); string(v.Record.Body) != `{"n":1}` {
				t.Errorf("%s: %+v", n.ID(), v)
			}
			if v, _, _ := n.ReadStale(lock); v.State != fsm.StateLocked {
				t.Errorf("%s: %+v", n.ID(), v)
			}
			if v, _, _ := n.ReadStale(later); v.State != fsm.StateAbsent {
				t.Errorf("%s has what came after the backup: %+v", n.ID(), v)
			}
			if n.Usage(lock.Tenant).Claims != 2 || n.Directory().KeyByHash([32]byte{7}) == nil {
				t.Errorf("%s: usage %+v", n.ID(), n.Usage(lock.Tenant))
			}
		}
		again := mustPropose(t, leader, claim(lock, "holder"))
		next := mustPropose(t, leader, claim(later, "again"))
		assert.Equal(t, from+": holder reentered", again.Reentered, true)
		assert.Equal(t, from+": holder's fence", again.Fence, granted.Fence)
		assert.Greater(t, from+": next fence", next.Fence, lost.Fence)
		mustPropose(t, leader, fsm.Delete{ID: later})
		restoreInto(t, leader, file) // also with the usage
	}
	waitConverged(t, append(followers, leader)...)
	wantNoSpool(t, leader)
}

// TestRestoreKeepsKeysRevoked: a key that was revoked since the backup was taken does not come back with it.
func TestRestoreKeepsKeysRevoked(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	tenant := newTenant(t, waitForLeader(t, n))
	leaked, other := [32]byte{1, 1}, [32]byte{1, 2}
	older := backupOf(t, n)
	mustPropose(t, n, fsm.CreateKey{Tenant: tenant, PublicID: "key_leaked", Hash: leaked})
	mustPropose(t, n, fsm.CreateKey{Tenant: tenant, PublicID: "key_other", Hash: other})
	file := backupOf(t, n)
	mustPropose(t, n, fsm.RevokeKey{Tenant: tenant, PublicID: "key_leaked"})
	if _, err := n.Restore(t.Context(), bytes.NewReader(older), RestoreOptions{ReviveKeys: true}); err != nil { // none is in it
		t.Fatal(err)
	}
	for _, revive := range []bool{false, true} {
		done, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{ReviveKeys: revive})
		assert.Must(t, err)
		assert.MustEqual(t, fmt.Sprintf("revive %t: revoked keys", revive), len(done.RevokedKeys), 1)
		assert.MustEqual(t, fmt.Sprintf("revive %t: revoked key", revive), done.RevokedKeys[0].PublicID, "key_leaked")
		if d := n.Directory(); d.KeyByHash(leaked).Good(0) != revive || !d.KeyByHash(other).Good(0) {
			t.Errorf("revived %t, after the restore: %+v and %+v", revive, d.KeyByHash(leaked), d.KeyByHash(other))
		}
	}
}

func TestRestoreAfterATenantWasDeleted(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{BootstrapExpect: 1}))
	kept := mustPropose(t, n, fsm.CreateTenant{PublicID: "ten_kept", Slug: "kept"}).Tenant.ID
	mustPropose(t, n, fsm.CreateKey{Tenant: kept, PublicID: "key_kept", Hash: [32]byte{1}})
	mustPropose(t, n, fsm.DeleteRecords{Tenant: kept, Scope: "before"})
	older := backupOf(t, n)
	gone := newTenant(t, n)
	mustPropose(t, n, fsm.CreateKey{Tenant: gone, PublicID: "key_gone", Hash: [32]byte{2}})
	file, linkMadeAt := backupOf(t, n), n.State.date().UnixMilli()
	remove := func() {
		mustPropose(t, n, fsm.UpdateTenant{Tenant: gone, SetSuspended: true, Suspended: true})
		mustPropose(t, n, fsm.DeleteTenant{Tenant: gone})
	}
	restore := func(what string, backup []byte, revive bool, want string) {
		t.Helper()
		done, err := n.Restore(t.Context(), bytes.NewReader(backup), RestoreOptions{ReviveKeys: revive})
		d, got := n.Directory(), ""
		for _, e := range done.UndoneDeletions {
			got += e.Action + " "
		}
		got += "good:"
		for i := range byte(4) {
			if k := d.KeyByHash([32]byte{i}); k != nil && k.Good(0) {
				got += " " + k.PublicID
			}
		}
		if err != nil || got != want {
			t.Fatalf("%s: got %q, want %q: %v", what, got, want, err)
		}
		if d.TenantByName("ten_1") != nil {
			assert.Equal(t, what+": deleted tenant's older link ended", d.SessionEnded(gone, "lnk_1", true, linkMadeAt), true)
		}
		assert.Equal(t, what+": kept tenant's link ended", d.SessionEnded(kept, "lnk_2", true, linkMadeAt), false)
		laterMs := n.State.date().UnixMilli() + 1_000
		assert.Equal(t, what+": deleted tenant's newer link ended", d.SessionEnded(gone, "lnk_3", true, laterMs), false)
	}
	mustPropose(t, n, fsm.DeleteRecords{Tenant: kept, Scope: "after"})
	remove()
	waitFor(t, "the end of the deletion", func() bool { return n.Directory().DeletedTenant("demo") == nil })
	heir := mustPropose(t, n, fsm.CreateTenant{PublicID: "ten_heir", Slug: "demo"}).Tenant.ID
	mustPropose(t, n, fsm.CreateKey{Tenant: heir, PublicID: "key_heir", Hash: [32]byte{3}})
	reused := backupOf(t, n)

	restore("the first restore", file, false, "tenant.delete records.delete good: key_kept")
	restore("a reused slug", reused, false, "good: key_kept key_heir")
	restore("a backup without the tenant", older, false, "records.delete good: key_kept")
	restore("a second restore", file, false, "tenant.delete good: key_kept")
	restore("revived keys", file, true, "tenant.delete good: key_kept key_gone")
	revived := backupOf(t, n)
	restore("a backup of the revived tenant", revived, false, "good: key_kept key_gone")
	remove()
	restore("a deletion that has just begun", revived, false, "tenant.delete good: key_kept")
}

// waitConverged waits until all nodes have the same state at the same index, beyond a checkpoint of digests.
func waitConverged(t *testing.T, nodes ...*Node) {
	t.Helper()
	leader := waitForLeader(t, nodes...)
	for range 2 * checkpointEvery {
		if _, _, err := leader.Propose(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	want := leader.Status()
	for _, n := range nodes {
		waitFor(t, n.ID()+" to catch up", func() bool { return n.Status().AppliedIndex >= want.AppliedIndex })
		if got := n.Status(); got.AppliedIndex == want.AppliedIndex && got.Digest != want.Digest {
			t.Errorf("%s has digest %x, not %x", n.ID(), got.Digest, want.Digest)
		}
	}
	time.Sleep(3 * pingEvery) // for the nodes to compare their digests
	for _, n := range nodes {
		select {
		case err := <-n.Fatal():
			t.Errorf("%s: %v", n.ID(), err)
		default:
		}
	}
}

// TestRestoreIntoFreshCluster: what a cluster had is there in another one, which keeps its own identity and remembers
// it all after a restart.
func TestRestoreIntoFreshCluster(t *testing.T) {
	t.Parallel()
	old := openNode(t, Config{NodeID: "old", BootstrapExpect: 1})
	lock, done, granted := furnish(t, waitForLeader(t, old))
	file := backupOf(t, old)
	cfg := Config{NodeID: "new", BootstrapExpect: 1, DataDir: filepath.Join(t.TempDir(), "data"), RaftAddr: freeAddr(t)}
	n := openNode(t, cfg)
	id := waitForLeader(t, n).Directory().ClusterID
	wantWayBack(t, n, restoreInto(t, n, file))
	check := func(n *Node) {
		t.Helper()
		waitForLeader(t, n)
		if n.Directory().ClusterID != id || n.Directory().KeyByHash([32]byte{7}) == nil {
			t.Errorf("cluster %s, was %s", n.Directory().ClusterID, id)
		}
		if v, _, err := n.Read(t.Context(), done); err != nil || string(v.Record.Body) != `{"n":1}` {
			t.Errorf("%+v, %v", v, err)
		}
		other := fsm.RecordID{Tenant: lock.Tenant, Scope: "orders", Key: rand.Text()}
		if r := mustPropose(t, n, claim(other, "new")); r.Fence <= granted.Fence {
			t.Errorf("fence %d after %d", r.Fence, granted.Fence)
		}
	}
	check(n)
	closeNode(t, n)
	n = openNode(t, cfg)
	check(n)
	// A snapshot of its own is newer than the restored one: what is remembered of that one is forgotten.
	if err := n.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	if n.snapshots.Restored() != nil {
		t.Error("the restored snapshot is still thought to be the newest")
	}
	recovered := Inspection{State: fsm.Summary{ClusterID: recoveredID(id, []RecoveryPeer{{ID: "n9"}})}}
	if err := n.refuseForeign(recovered, RestoreOptions{}); err != nil {
		t.Errorf("the backup of a cluster that was recovered from this one: %v", err)
	}
	// Now that there are tenants, another cluster's backup is refused unless it is wanted.
	_, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	wantReason(t, err, ReasonOtherCluster, old.Directory().ClusterID, id)
	if _, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{OtherCluster: true}); err != nil {
		t.Error(err)
	}
}

// TestRestoreOfAnotherClock restores a backup of a cluster whose clock had stood still for ten days in all. Its records live as
// long as they had left there, and what is restored is dated now.
func TestRestoreOfAnotherClock(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const still = 10 * 24 * time.Hour
	now := time.Now()
	m := fsm.New(fsmConfig())
	id := fsm.RecordID{Tenant: 1, Scope: "orders", Key: "done"}
	done := complete(id, `1`)
	done.TTLMs = time.Hour.Milliseconds()
	entry := fsm.EncodeEntry(now.Add(-still).UnixMilli(), fsm.BatchID{}, fsm.Encode(newClusterIdentity("")),
		fsm.Encode(fsm.SetWallOffset{OffsetMs: still.Milliseconds()}),
		fsm.Encode(fsm.CreateTenant{PublicID: "ten_1", Slug: "demo"}), fsm.Encode(done))
	if _, _, err := m.Apply(1, 1, entry); err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	info := BackupInfo{ClusterID: m.Directory().ClusterID, NodeID: "old", Index: 1, Term: 1, Epoch: 1, TakenAt: now}
	if err := writeBackup(&file, info, m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	hosts := calmHosts(t)
	leader, followers := formed(t, startAll(t, hosts))
	restoreInto(t, leader, file.Bytes())
	check := func(n *Node) {
		t.Helper()
		v, _, err := n.Read(t.Context(), id)
		if assert.NoError(t, "read", err) {
			left := time.Until(time.UnixMilli(v.ExpiresAtMs))
			assert.Greater(t, "time until expiry", left, 0)
			assert.AtMost(t, "time until expiry", left, time.Hour+time.Minute)
		}
		if off := time.Since(n.date()); off.Abs() > time.Minute {
			t.Errorf("the date is %v off", off)
		}
	}
	check(leader)
	waitFor(t, "another leader", func() bool {
		leader.transferLeadership()
		return followers[0].IsLeader() || followers[1].IsLeader()
	})
	check(waitForLeader(t, followers...))
}

// wantWayBack checks that the state before a restore is at hand: raft took a snapshot of it, and none meanwhile.
func wantWayBack(t *testing.T, n *Node, r Restored) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(n.cfg.DataDir, snapstore.Dir))
	if err != nil {
		t.Fatal(err)
	}
	var indexes []uint64
	for _, e := range entries {
		if order, ok := snapstore.Order(e.Name()); ok {
			indexes = append(indexes, order[1])
		}
	}
	slices.Sort(indexes)
	if want := []uint64{r.Index - 1, r.Index}; !slices.Equal(indexes, want) {
		t.Errorf("there are snapshots of indexes %d, want %d", indexes, want)
	}
}

func wantReason(t *testing.T, err error, reason Reason, words ...string) {
	t.Helper()
	var refusal *Refusal
	if !errors.As(err, &refusal) || refusal.Reason != reason {
		t.Fatalf("got %v, want a refusal for %s", err, reason)
	}
	for _, w := range words {
		if !strings.Contains(refusal.Detail, w) {
			t.Errorf("%q does not say %q", refusal.Detail, w)
		}
	}
}

// TestRestoreRefusesDamage damages a backup at every place in turn. The state stays as it is, and serving goes on.
func TestRestoreRefusesDamage(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	_, done, _ := furnish(t, waitForLeader(t, n))
	file := backupOf(t, n)
	before, epoch := n.Status(), n.identity().Epoch
	try := func(what string, damaged []byte) {
		t.Helper()
		_, err := n.Restore(t.Context(), bytes.NewReader(damaged), RestoreOptions{})
		var refusal *Refusal
		if !errors.As(err, &refusal) || refusal.Reason != ReasonBadSnapshot {
			t.Fatalf("%s: %v", what, err)
		}
	}
	for at := range file {
		damaged := bytes.Clone(file)
		damaged[at] ^= 1 << (at % 8)
		try(fmt.Sprintf("byte %d of %d", at, len(file)), damaged)
		try(fmt.Sprintf("cut to %d of %d", at, len(file)), file[:at])
	}
	try("a byte more", append(bytes.Clone(file), 0))
	try("twice", append(bytes.Clone(file), file...))
	try("no snapshot", []byte(`{"hello":"world"}`))
	after := n.Status()
	assert.Equal(t, "locks", after.Locks, before.Locks)
	assert.Equal(t, "records", after.Records, before.Records)
	assert.Equal(t, "epoch", n.identity().Epoch, epoch)
	if v, _, err := n.Read(t.Context(), done); err != nil || v.State != fsm.StateCompleted {
		t.Errorf("%+v, %v", v, err)
	}
	wantNoSpool(t, n)
}

// TestRestoreRefusesNewer: what a later release has written is refused by its name, not taken for damage.
func TestRestoreRefusesNewer(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1, Version: "1.2.3"})
	furnish(t, waitForLeader(t, n))
	refused := func(what string, file []byte, words ...string) {
		t.Helper()
		_, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
		t.Log(what, err)
		wantReason(t, err, ReasonNewerSnapshot, words...)
	}
	refused("format", newerFormat(), "1.2.3")
	refused("section", sections(t, backupSection(autobackup.SectionVersion+1)), "1.2.3")
	refused("state", sections(t, backupSection(autobackup.SectionVersion), 50), "1.2.3")
	_, err := n.Restore(t.Context(), bytes.NewReader(sections(t)), RestoreOptions{})
	wantReason(t, err, ReasonBadSnapshot, "its origin is missing")
}

// newerFormat is the file header of a later format version, as the first sixteen bytes are in every version.
func newerFormat() []byte {
	return fileHeader(snapshot.FormatVersion + 1)
}

// TestRestoreOnFollower: only the leader does it, and a follower reads nothing of what it gets.
func TestRestoreOnFollower(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	file := bytes.NewReader(backupOf(t, leader))
	size := file.Len()
	_, err := followers[0].Restore(t.Context(), file, RestoreOptions{})
	if !errors.Is(err, ErrNotLeader) || file.Len() != size {
		t.Errorf("%v, %d of %d bytes left", err, file.Len(), size)
	}
	wantNoSpool(t, followers[0])
}

// TestRestoreUnderLoad restores while claims and completes come in and callers wait for locks. Whoever is answered is
// answered in truth: nothing acknowledged after the restore is missing, and no call hangs.
func TestRestoreUnderLoad(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCalmCluster(t)
	lock, _, _ := furnish(t, leader)
	file := backupOf(t, leader)

	waited := make(chan error, 1)
	go func() {
		results, _, err := leader.Propose(t.Context(), Call{Command: claim(lock, "somebody else"), Wait: MaxWait})
		if err == nil && results[0].Outcome != fsm.InProgress {
			err = fmt.Errorf("%+v", results[0])
		}
		waited <- err
	}()
	waitFor(t, "somebody to wait for the lock", func() bool { return leader.proposer.Waiting(lock) == 1 })

	var mu sync.Mutex
	acknowledged := make(map[fsm.RecordID]uint64) // by index
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for worker := range 8 {
		load.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				id := fsm.RecordID{Tenant: lock.Tenant, Scope: "load", Key: fmt.Sprint(worker, " ", i)}
				_, at, err := leader.Propose(t.Context(), Call{Command: complete(id, "1")})
				switch {
				case err == nil:
					mu.Lock()
					acknowledged[id] = at.Index
					mu.Unlock()
				case errors.Is(err, ErrUnavailable):
					time.Sleep(pollEvery)
				default:
					t.Errorf("under load: %v", err)
					stop()
				}
			}
		})
	}
	waitFor(t, "some load", func() bool { mu.Lock(); defer mu.Unlock(); return len(acknowledged) > 100 })
	var restoredAt uint64
	for range 3 {
		r, err := leader.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
		if err != nil {
			t.Fatal(err)
		}
		restoredAt = r.Index
	}
	mu.Lock()
	before := len(acknowledged)
	mu.Unlock()
	waitFor(t, "load afterwards", func() bool { mu.Lock(); defer mu.Unlock(); return len(acknowledged) > before+100 })
	stop()
	load.Wait()
	if err := <-waited; err != nil {
		t.Errorf("who waited was told %v", err)
	}
	lost := 0
	for id, index := range acknowledged {
		v, _, err := leader.Read(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if kept := v.State == fsm.StateCompleted; kept != (index > restoredAt) {
			t.Fatalf("%v, acknowledged at %d, restored at %d: %+v", id, index, restoredAt, v)
		}
		if index <= restoredAt {
			lost++
		}
	}
	t.Logf("%d acknowledged, %d of them before the restore", len(acknowledged), lost)
	waitConverged(t, append(followers, leader)...)
}

// TestOneRestoreAtATime refuses a second restore while the first still receives its backup.
func TestOneRestoreAtATime(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	furnish(t, waitForLeader(t, n))
	file := backupOf(t, n)
	r, w := io.Pipe()
	first := make(chan error, 1)
	go func() {
		_, err := n.Restore(t.Context(), r, RestoreOptions{})
		first <- err
	}()
	if _, err := w.Write(file[:1]); err != nil {
		t.Fatal(err)
	}
	_, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	wantReason(t, err, ReasonChangePending)
	mustPropose(t, n, claim(record("meanwhile"), "a")) // nothing is suspended yet
	if _, err := w.Write(file[1:]); err != nil {
		t.Fatal(err)
	}
	w.Close()
	if err := <-first; err != nil {
		t.Error(err)
	}
	// A caller that breaks off leaves nothing behind.
	_, err = n.Restore(t.Context(), io.MultiReader(bytes.NewReader(file[:100]), failingReader{}), RestoreOptions{})
	if !errors.Is(err, errHungUp) {
		t.Error(err)
	}
	wantNoSpool(t, n)
}

var errHungUp = errors.New("hung up")

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errHungUp }

// TestSpoolLeftovers: what a crash left of an upload is removed when the node starts.
func TestSpoolLeftovers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	left := filepath.Join(dir, strings.Replace(spoolPattern, "*", "123", 1))
	if err := os.WriteFile(left, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := openNode(t, Config{DataDir: dir, BootstrapExpect: 1})
	wantNoSpool(t, n)
}

// TestRestoreNeedsRoom: an upload ends before the disk is full.
func TestRestoreNeedsRoom(t *testing.T) {
	t.Parallel()
	f, err := os.CreateTemp(t.TempDir(), spoolPattern)
	if err != nil {
		t.Fatal(err)
	}
	s := &spool{file: f}
	defer s.remove()
	err = s.fill(t.Context(), endlessReader{}, func(bytes int64) error {
		if bytes > 3*spoolChunk {
			return ErrStorageFull
		}
		return nil
	})
	if !errors.Is(err, ErrStorageFull) || s.size != 3*spoolChunk {
		t.Errorf("%d bytes were kept: %v", s.size, err)
	}
}

type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) { return len(p), nil }

// fileHeader is the header of a snapshot file of that format version; see the documentation of package snapshot.
func fileHeader(version uint16) []byte {
	b := append([]byte("\x89SYL\r\n\x1a\n"), byte(version), byte(version>>8), 0, 0)
	return binary.LittleEndian.AppendUint32(b, crc32c(b))
}

// backupSection stands for autobackup.Section of that version among the sections of a hand-made file.
func backupSection(version uint16) int { return -int(version) }

// sections is an intact file of these sections, each with an empty JSON object.
func sections(t *testing.T, ids ...int) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		section, version := snapshot.SectionID(id), uint16(1)
		if id < 0 {
			section, version = autobackup.Section, uint16(-id)
		}
		if err := errors.Join(w.Begin(section, version), w.Append([]byte("{}"))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// TestRestoreWithMinEpoch: a new cluster cannot know which epochs other clusters have made of the same backup.
func TestRestoreWithMinEpoch(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n := openNode(t, Config{DataDir: t.TempDir(), BootstrapExpect: 1})
	waitForLeader(t, n)
	lock, _, _ := furnish(t, n)
	file := backupOf(t, n)
	if _, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{MinEpoch: MaxMinEpoch + 1}); err == nil {
		t.Error("a minimum above the limit is accepted")
	}
	for _, tc := range []struct{ least, want uint64 }{{0, 2}, {7, 7}, {7, 8}, {1, 9}, {MaxMinEpoch, MaxMinEpoch}, {0, MaxMinEpoch + 1}} {
		done, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{MinEpoch: tc.least})
		if err != nil {
			t.Fatal(err)
		}
		lock.Key = fmt.Sprint(tc)
		if got := mustPropose(t, n, claim(lock, "owner")); done.Epoch != tc.want || got.Fence>>40 != tc.want {
			t.Errorf("%+v: epoch %d, and a fence of epoch %d", tc, done.Epoch, got.Fence>>40)
		}
	}
}

func TestRecoverWithMinEpoch(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir, _, ids := orphan(t)
	cfg := Config{DataDir: dir, Version: "test"}
	if _, _, err := PrepareRecovery(t.Context(), cfg, RecoveryOptions{MinEpoch: MaxMinEpoch + 1}); err == nil {
		t.Error("a minimum above the limit is accepted")
	}
	without := prepare(t, dir)
	with, _, err := PrepareRecovery(t.Context(), cfg, RecoveryOptions{MinEpoch: 7})
	if err != nil {
		t.Fatal(err)
	}
	if with.RecoveredID(nil) == without.RecoveredID(nil) {
		t.Error("nodes with different epochs would form one cluster")
	}
	n := openNode(t, Config{DataDir: dir})
	waitForLeader(t, n)
	got := mustPropose(t, n, claim(fsm.RecordID{Tenant: ids[0].Tenant, Scope: "orders", Key: "after"}, "owner"))
	if id := n.Status().ClusterID; got.Fence>>40 != 7 || id != with.RecoveredID(nil) {
		t.Errorf("a fence of epoch %d in cluster %s, want 7 in %s", got.Fence>>40, id, with.RecoveredID(nil))
	}
}

// halfRestored is a cluster whose leader had replaced its own state when both followers were gone: nobody else has
// heard of the restore. All nodes are shut down. The backup has one record less than the cluster had.
func halfRestored(t *testing.T) (leader *host, followers []*host, late fsm.RecordID) {
	t.Helper()
	hosts := calmHosts(t) // the leader must not step down before it has begun
	first, _ := formed(t, startAll(t, hosts))
	for _, h := range hosts {
		if h.node == first {
			leader = h
		} else {
			followers = append(followers, h)
		}
	}
	lock, _, _ := furnish(t, first)
	file := backupOf(t, first)
	late = fsm.RecordID{Tenant: lock.Tenant, Scope: "orders", Key: "late"}
	mustPropose(t, first, complete(late, "1"))

	spooled, err := first.spoolBackup(t.Context(), bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	defer spooled.remove()
	if err := first.settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	content, err := spooled.rewound()
	if err != nil {
		t.Fatal(err)
	}
	backup := snaplog.NewBackup(content, first.identity(), first.raft.CurrentTerm())
	for _, f := range followers {
		closeNode(t, f.node)
	}
	meta := &raft.SnapshotMeta{Version: snapshotVersion, Size: spooled.size}
	err = restoreError(first.raft.Restore(meta, backup, 0), backup.Installed())
	if !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("restored without a majority: %v", err)
	}
	waitFor(t, "the leader to step down", func() bool { return first.clusterView.readyTerm.Load() == 0 })
	if v, _, age := first.ReadStale(late); v.State != fsm.StateAbsent {
		t.Fatalf("the leader's own state was not replaced: %+v", v)
	} else if age.Known {
		t.Errorf("a state that was never committed is said to be %v old", age.Max)
	}
	closeNode(t, first)
	return leader, followers, late
}

// TestRestoreOvertaken: the others go on without the restored state. The node that has it gives it up, stops, and has
// the others' state when it is started again.
func TestRestoreOvertaken(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	former, others, late := halfRestored(t)
	for _, h := range others {
		h.start(t)
	}
	successor := waitForLeader(t, others[0].node, others[1].node)
	more := late
	more.Key = "more"
	mustPropose(t, successor, complete(more, "2"))

	former.start(t)
	select {
	case err := <-former.node.Fatal():
		if !errors.Is(err, snaplog.ErrOvertaken) {
			t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("it goes on with a state that nobody else has")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := former.node.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	n := former.start(t)
	waitFor(t, "the node to be ready again", func() bool { return ready(n) })
	waitFor(t, "the node to catch up", func() bool { return n.CatchUp(t.Context()) == nil })
	for _, id := range []fsm.RecordID{late, more} {
		if v, _, _ := n.ReadStale(id); v.State != fsm.StateCompleted {
			t.Errorf("%v: %+v", id, v)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, snapstore.Dir, "*.tmp")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	waitConverged(t, n, others[0].node, others[1].node)
}

// TestRestoreSurvivesItsLeader: the node that has the restored state leads again, and all nodes get it.
func TestRestoreSurvivesItsLeader(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	former, others, late := halfRestored(t)
	former.start(t)
	others[0].start(t)
	leader := waitForLeader(t, former.node, others[0].node)
	if leader != former.node {
		t.Fatal("the node with the shorter log leads")
	}
	others[1].start(t)
	waitConverged(t, former.node, others[0].node, others[1].node)
	for _, h := range []*host{former, others[0], others[1]} {
		if v, _, _ := h.node.ReadStale(late); v.State != fsm.StateAbsent {
			t.Errorf("%s has what the backup has not: %+v", h.node.ID(), v)
		}
	}
	// It is settled now; a snapshot says so, and the log may be compacted again.
	if err := leader.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	if leader.snapshots.Restored() != nil {
		t.Error("the restored snapshot is still thought to be the newest")
	}
	if _, err := os.Stat(filepath.Join(leader.cfg.DataDir, snapstore.Dir)); err != nil {
		t.Error(err)
	}
}
