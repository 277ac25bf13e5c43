package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
	"github.com/syllecta/syllecta/test/testcluster"
)

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }

// testIdentity is a cluster of two members that has lost a third.
func testIdentity() Identity {
	j := &journal{tb: noTest{}, m: New(testConfig())}
	j.apply(noon2026, Init{ClusterID: "clu_here", KeyHashSecret: [32]byte{7}})
	j.entry(0, AddMember{"here-1", "disk", false}, AddMember{"here-2", "disk 2", true}, AddMember{NodeID: "here-3"})
	j.apply(noon2026+5, RemoveMember{"here-3"})
	return j.m.Identity()
}

// noTest is for a journal whose commands cannot be refused.
type noTest struct{ testing.TB }

func (noTest) Helper() {}

// rebased returns the file of a rebased snapshot; with an error, what there is of it.
func rebased(file []byte, to Identity, index, term uint64) ([]byte, Summary, error) {
	var out bytes.Buffer
	w, err := snapshot.NewWriter(&out)
	if err != nil {
		return nil, Summary{}, err
	}
	r, err := snapshot.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, Summary{}, err
	}
	s, err := Rebase(w, r, to, index, term)
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), s, err
}

func rebaseInto(dst io.Writer, file []byte, to Identity) error {
	w, err := snapshot.NewWriter(dst)
	if err != nil {
		return err
	}
	r, err := snapshot.NewReader(bytes.NewReader(file))
	if err != nil {
		return err
	}
	_, err = Rebase(w, r, to, 1, 1)
	return err
}

// bigState holds thousands of records and locks of every kind, in many blocks: deleted, expired, expired but not yet
// removed, overwritten.
func bigState(tb testing.TB) *journal {
	j := peopled(tb)
	rng := rand.New(rand.NewPCG(3, 1))
	body := bytes.Repeat([]byte("0123456789"), 200)
	now := j.m.ClockMs()
	for i := range 60 {
		cmds := make([]Command, 0, 200)
		for n := range 50 {
			id := recordID(fmt.Sprint("big ", i*50+n))
			c := Claim{
				ID: id, Owner: "o", Token: tok(byte(n)), LeaseMs: MinLeaseMs * rng.Int64N(90), TTLMs: 1 + rng.Int64N(60_000),
			}
			cmds = append(cmds, c)
			if rng.IntN(2) > 0 {
				continue
			}
			cmds = append(cmds, Complete{
				ID: id, Token: c.Token, Status: 200, Headers: []byte(`{"a":"b"}`), Body: body[:1+rng.IntN(len(body))],
				TTLMs: 1 + rng.Int64N(200_000),
			})
			if rng.IntN(6) == 0 {
				cmds = append(cmds, Delete{ID: id})
			}
		}
		for m := 0; m < 20; m++ {
			large := Complete{
				ID: recordID(fmt.Sprint("large ", i, " ", m)), Status: 201, Headers: []byte(`{}`),
				Body: bytes.Repeat([]byte{'x'}, 5_000), TTLMs: ttlMs,
			}
			cmds = append(cmds, large)
		}
		now += 1_000
		j.entry(now, cmds...)
	}
	return j
}

func TestRebaseRoundTrip(t *testing.T) {
	t.Parallel()
	for name, m := range map[string]*Machine{
		"furnished": furnished(t).m, "peopled": peopled(t).m, "governed": governed(t).m, "big": bigState(t).m,
		"connected": connected(t).m,
	} {
		t.Run(name, func(t *testing.T) {
			if name == "big" {
				testcluster.Long(t)
			}
			t.Parallel()
			to := testIdentity()
			file, summary, err := rebased(written(t, m.Snapshot()), to, 77, 8)
			if err != nil {
				t.Fatal(err)
			}
			got := mustRestore(t, file)
			if want := summaryOf(got); summary != want {
				t.Errorf("summary is\n%+v, want\n%+v", summary, want)
			}
			wantProgress := progress{
				clockMs: m.clockMs, index: 77, term: 8, epoch: 2, digest: m.digest, acceptedEvents: m.acceptedEvents,
			}
			if got.progress != wantProgress {
				t.Errorf("progress is %+v, want %+v", got.progress, wantProgress)
			}
			wantIdentity(t, got, to.atLeastLevelOf(m), 2)
			if held := got.directory.DeliveriesHeld; held != (m.directory.lastSource > 0) {
				t.Errorf("deliveries are held: %t, with %d sources", held, m.directory.lastSource)
			}
			if got.directory.KeyHashSecret != m.directory.KeyHashSecret {
				t.Error("the secret of the keys is not the snapshot's")
			}
			if a, b := dumpRecords(got), dumpRecords(m); a != b {
				t.Errorf("records have\n%s\nwant\n%s", diff(a, b), diff(b, a))
			}
		})
	}
}

// atLeastLevelOf is the identity that a snapshot of m is rebased to.
func (to Identity) atLeastLevelOf(m *Machine) Identity {
	if d := m.Directory(); d.FeatureLevel > to.FeatureLevel {
		to.FeatureLevel, to.FeatureVersion = d.FeatureLevel, d.FeatureVersion
	}
	return to
}

// wantIdentity wants a machine to be of that cluster, in that epoch.
func wantIdentity(t *testing.T, m *Machine, to Identity, epoch uint64) {
	t.Helper()
	got := m.Identity()
	assert.Equal(t, "cluster id", got.ClusterID, to.ClusterID)
	assert.Equal(t, "epoch", got.Epoch, epoch)
	assert.Equal(t, "feature level", got.FeatureLevel, to.FeatureLevel)
	assert.Equal(t, "feature version", got.FeatureVersion, to.FeatureVersion)
	assert.Equal(t, "members", dumpMembers(got.Members), dumpMembers(to.Members))
}

// TestRebaseKeepsKeysRevoked restores a backup with keys that were revoked since: after a backup that is too old to
// have them, and again after the cluster has forgotten them.
func TestRebaseKeepsKeysRevoked(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.apply(noon2026, Init{ClusterID: "clu_here", KeyHashSecret: [32]byte{7}})
	key := func(i int) CreateKey {
		return CreateKey{Tenant: 1, PublicID: fmt.Sprint("key_revoke_", i), Hash: [32]byte{0xee, byte(i), byte(i >> 8)}}
	}
	older := written(t, j.m.Snapshot())
	for i := range 3 {
		j.apply(noon2026, key(i))
	}
	backup := written(t, j.m.Snapshot())
	j.apply(noon2026+1_000, RevokeKey{Tenant: 1, PublicID: "key_revoke_0"})
	j.apply(noon2026+2_000, RevokeKey{Tenant: 1, PublicID: "key_revoke_1"})
	for i := 3; j.m.Directory().key(1, "key_revoke_0") != nil; i++ {
		j.apply(noon2026+3_000, key(i)) // until its place is needed
	}
	file, _, err := rebased(older, j.m.Identity(), 999, 2)
	if err != nil {
		t.Fatal(err)
	}
	j.m = mustRestore(t, file)
	for round := range 2 {
		_, held, err := Inspect(mustRead(t, backup))
		if err != nil || len(held.GoodKeys(j.m.Identity().RevokedKeys)) != 2 {
			t.Errorf("round %d: %v of the backup's keys were revoked, %v", round, held.GoodKeys(j.m.Identity().RevokedKeys), err)
		}
		file, _, err := rebased(backup, j.m.Identity(), 1_000, 2)
		if err != nil {
			t.Fatal(err)
		}
		j.m = mustRestore(t, file)
		for id, want := range map[string]int64{
			"key_revoke_0": noon2026 + 1_000, "key_revoke_1": noon2026 + 2_000, "key_revoke_2": 0,
		} {
			if k := j.m.Directory().key(1, id); k == nil || k.RevokedAtMs != want {
				t.Errorf("round %d: %+v, want it revoked at %d", round, k, want)
			}
		}
	}
	as := j.m.Identity()
	as.RevokedKeys = nil // on purpose
	file, _, err = rebased(backup, as, 1_001, 2)
	if err != nil {
		t.Fatal(err)
	}
	if k := mustRestore(t, file).Directory().key(1, "key_revoke_0"); k.RevokedAtMs != 0 {
		t.Errorf("%+v", k)
	}
}

func mustRead(t *testing.T, file []byte) *snapshot.Reader {
	t.Helper()
	r, err := snapshot.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestRebasedMachineGoesOn: after a rebase, commands have the same results as without it.
func TestRebasedMachineGoesOn(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	original := bigState(t)
	file, _, err := rebased(written(t, original.m.Snapshot()), testIdentity(), original.m.Index(), 1)
	if err != nil {
		t.Fatal(err)
	}
	goesOn := &journal{tb: t, m: mustRestore(t, file), index: original.index}
	start := original.m.ClockMs()
	for i := range 3_000 {
		id := recordID(fmt.Sprint("big ", i*7%3_100))
		timestamp, cmd := start+int64(i*40), Command(Claim{ID: id, Owner: "p", Token: tok(9), LeaseMs: 1_000, TTLMs: 9_000})
		if i%3 == 0 {
			token := tok(byte(i * 7 % 3_100 % 50)) // that of the claim, if it still holds
			cmd = Complete{ID: id, Token: token, Status: 200, Headers: []byte(`{}`), Body: []byte(`1`), TTLMs: 5_000}
		}
		want, got := original.apply(timestamp, cmd), goesOn.apply(timestamp, cmd)
		if !original.m.Load(&want.Record) || !goesOn.m.Load(&got.Record) {
			t.Fatalf("step %d: a replayed record is gone", i)
		}
		if want.Outcome == Granted && !want.Reentered {
			if want.Fence >= got.Fence {
				t.Fatalf("fence %d is not above %d", got.Fence, want.Fence)
			}
			want.Fence = got.Fence
		}
		wantResult(t, fmt.Sprintf("step %d, %+v", i, cmd), got, want)
	}
}

func TestRebaseDropsForeignSections(t *testing.T) {
	t.Parallel()
	sections := sectionsOf(t, peopled(t).m)
	sections = slices.Insert(sections, 0, rawSection{SectionForeign, 1, [][]byte{[]byte("theirs")}})
	sections = append(sections, rawSection{SectionForeign + 9, 1, [][]byte{[]byte("theirs")}})
	file, _, err := rebased(assembled(t, sections), testIdentity(), 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	info, err := snapshot.Verify(bytes.NewReader(file))
	if err != nil || len(info.Sections) != int(lastRequiredSection) {
		t.Errorf("%d sections, %v, want only the machine's %d", len(info.Sections), err, lastRequiredSection)
	}
}

// TestRebaseTakesTheHigher: the new epoch is above both, and the feature level is the higher of both.
func TestRebaseTakesTheHigher(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name                       string
		snapshotEpoch, epoch, want uint64
		snapshotLevel, level       uint32
		wantLevel                  uint32
		wantVersion                string
	}{
		{"equal", 1, 1, 2, 2, 2, 2, "cluster"},
		{"snapshot ahead", 9, 3, 10, 3, 1, 3, "snapshot"},
		{"cluster ahead", 3, 9, 10, 1, 2, 2, "cluster"},
		{"both of level 1", 1, 1, 2, 1, 1, 1, ""},
		{"last epoch", maxEpoch - 1, 1, maxEpoch, 1, 2, 2, "cluster"},
	}
	for _, tt := range tests {
		j := peopled(t)
		m := j.m
		j.apply(0, RaiseFeatureLevel{tt.snapshotLevel, "snapshot"})
		m.epoch = tt.snapshotEpoch
		for l := range m.locks.Snapshot() {
			id, _ := l.ID()
			changeLock(m, id, func(l *store.Lock) { l.Fence = tt.snapshotEpoch<<grantBits | 1 })
		}
		to := Identity{ClusterID: "c", Epoch: tt.epoch, FeatureLevel: tt.level}
		if tt.level > 1 {
			to.FeatureVersion = "cluster"
		}
		var out bytes.Buffer
		w, err := snapshot.NewWriter(&out)
		if err != nil {
			t.Fatal(err)
		}
		x := newRebase(w, to, 1, 1)
		x.in.m.supports, x.out.m.supports = laterLevel, laterLevel
		s, err := x.run(mustRead(t, written(t, m.Snapshot())))
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		assert.Equal(t, tt.name+": epoch", s.Epoch, tt.want)
		assert.Equal(t, tt.name+": feature level", s.FeatureLevel, tt.wantLevel)
		assert.Equal(t, tt.name+": feature version", s.FeatureVersion, tt.wantVersion)
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if got := summaryOf(mustRestore(t, out.Bytes())); got != s {
			t.Errorf("%s: restored %+v, want %+v", tt.name, got, s)
		}
	}
}

func TestRebaseRefuses(t *testing.T) {
	t.Parallel()
	nameless := newJournal(t).m
	worn := peopled(t).m
	worn.epoch = maxEpoch
	good := peopled(t).m
	with := func(change func(*Identity)) Identity {
		to := testIdentity()
		change(&to)
		return to
	}
	tests := []struct {
		name string
		from *Machine
		to   Identity
		want string
	}{
		{"a snapshot of no cluster", nameless, testIdentity(), "the backup has no cluster id"},
		{"to no cluster", good, Identity{Epoch: 1, FeatureLevel: 1}, "no id yet"},
		{"a used up epoch", worn, testIdentity(), "epoch 8192"},
		{"to a used up epoch", good, with(func(to *Identity) { to.Epoch = maxEpoch }), "epoch 8192"},
		{"a cluster id too long", good, with(func(to *Identity) { to.ClusterID = strings.Repeat("c", 129) }), "cluster id"},
		{"a member twice", good, with(func(to *Identity) {
			to.Members = append(to.Members, to.Members[0])
		}), "member"},
		{"a member without a name", good, with(func(to *Identity) { to.Members = []*Member{{}} }), "node id"},
	}
	for _, tt := range tests {
		file, s, err := rebased(written(t, tt.from.Snapshot()), tt.to, 1, 1)
		if assert.NotEqual(t, tt.name+": error", err, nil) {
			assert.Contains(t, tt.name+": error", err.Error(), tt.want)
		}
		assert.Equal(t, tt.name+": summary", s, Summary{})
		if m, err := restore(file); err == nil || m != nil {
			t.Errorf("%s: what was written can be restored", tt.name)
		}
	}
}

// checkRebase rebases a snapshot that m was restored from.
func checkRebase(t *testing.T, file []byte, m *Machine) {
	t.Helper()
	to := testIdentity()
	out, summary, err := rebased(file, to, 5, 6)
	if m.directory.ClusterID == "" || m.epoch >= maxEpoch {
		if err == nil {
			t.Fatal("rebased a state that cannot be")
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	got := mustRestore(t, out)
	if want := summaryOf(got); summary != want {
		t.Fatalf("summary is\n%+v, want\n%+v", summary, want)
	}
	wantIdentity(t, got, to.atLeastLevelOf(m), m.epoch+1)
	if a, b := dumpRecords(got), dumpRecords(m); a != b {
		t.Fatalf("records have\n%s\nwant\n%s", diff(a, b), diff(b, a))
	}
}

// TestRebaseIsAudited: the restored audit log ends with an entry about the restore, which continues the chain.
func TestRebaseIsAudited(t *testing.T) {
	t.Parallel()
	for name, m := range map[string]*Machine{"furnished": furnished(t).m, "governed": governed(t).m, "connected": connected(t).m} {
		to := testIdentity()
		to.RestoredBy, to.RestoredAtMs = ada, noon2026+40*dayMs
		file, _, err := rebased(written(t, m.Snapshot()), to, 77, 8)
		if err != nil {
			t.Fatal(err)
		}
		got := mustRestore(t, file)
		before, after := entriesOf(m), entriesOf(got)
		if len(after) != len(before)+1 {
			t.Fatalf("%s: %d entries, %d before", name, len(after), len(before))
		}
		last := after[len(before)]
		if assert.Equal(t, name+": action", last.Action, "cluster.restore") {
			assert.Equal(t, name+": target", last.Target, to.ClusterID)
			assert.Equal(t, name+": actor", last.By, ada)
			assert.Equal(t, name+": index", last.Index, 77)
			assert.Equal(t, name+": time", last.AtMs, to.RestoredAtMs)
			assert.Equal(t, name+": the backup's cluster id", last.Changes[0].After, m.Directory().ClusterID)
		}
		if _, err := inspect(file); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
