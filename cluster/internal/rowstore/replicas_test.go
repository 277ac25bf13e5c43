package rowstore

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var (
	replicaSeeds = flag.Uint64("replicas.seeds", 1, "how many random logs TestReplicasAgree applies")
	replicaFirst = flag.Uint64("replicas.first", 1, "seed of the first random log")
)

const (
	historyEntries = 1_500
	// With an odd seed, doomedTenant is deleted after tenantDeletedAt entries.
	tenantDeletedAt              = 1_200
	doomedTenant    fsm.TenantID = 2
	longestTTLMs                 = 86_400_000
)

var historyScopes = []string{"s", "s2"}

// TestReplicasAgree applies one random log to three replicas. One is in memory. The other two are on Pebble, and restart,
// tidy, reclaim, scrub and write backups at random. All must give the same results, and a map says which records must exist.
// A seed repeats the random choices, but not the timing of Pebble's background work, which can change the steps of deletions.
func TestReplicasAgree(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for seed := *replicaFirst; seed < *replicaFirst+*replicaSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Logf("to repeat this log, add -replicas.first=%d", seed)
			h := newHistory(t, seed)
			for entry := range historyEntries {
				if entry == tenantDeletedAt && seed%2 == 1 {
					h.deleteTenant()
				}
				h.advanceClock()
				h.apply(h.randomCommands()...)
				if h.oneIn(40) {
					h.changeLeader()
				}
				h.advanceDeletions()
				h.randomUpkeep(oneOf(h.rng, h.onPebble...))
			}
			h.checkFinalState()
			h.checkThatAllExpires()
			t.Log(h.counts)
		})
	}
}

// history is one random log, and the replicas that apply it.
type history struct {
	t     *testing.T
	rng   *rand.Rand
	keys  int // how many keys each scope has
	nowMs int64

	inMemory *fsm.Machine
	onPebble []*replica
	want     *expectedResults

	leader   int                          // the index in machines() of the replica that searches for the steps of deletions
	searches map[int64]fsm.DeletionSearch // by the number of the deletion
	counts   map[string]int               // how often each kind of upkeep has run
}

func newHistory(t *testing.T, seed uint64) *history {
	keys := []int{300, 3_000, 20_000}
	h := &history{
		t:        t,
		rng:      rand.New(rand.NewPCG(seed, 14)),
		keys:     keys[seed%uint64(len(keys))],
		nowMs:    1_800_000_000_000,
		inMemory: fsm.New(machineConfig(nil)),
		onPebble: []*replica{newReplica(t, "the first replica"), newReplica(t, "the second replica")},
		want:     newExpectedResults(t),
		searches: make(map[int64]fsm.DeletionSearch),
		counts:   make(map[string]int),
	}
	h.apply(
		fsm.Init{ClusterID: "c"},
		fsm.RaiseFeatureLevel{Level: fsm.FeatureLevel, Version: "test"},
		fsm.CreateTenant{PublicID: "ten_1", Slug: "a"},
		fsm.CreateTenant{PublicID: "ten_2", Slug: "b"},
	)
	return h
}

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

func (h *history) oneIn(n int) bool { return h.rng.IntN(n) == 0 }

func (h *history) machines() []*fsm.Machine {
	all := []*fsm.Machine{h.inMemory}
	for _, r := range h.onPebble {
		all = append(all, r.machine)
	}
	return all
}

// apply applies one entry to all replicas, and checks its results.
func (h *history) apply(cmds ...fsm.Command) {
	var frames [][]byte
	for _, c := range cmds {
		frames = append(frames, fsm.Encode(c))
	}
	entry := fsm.EncodeEntry(h.nowMs, fsm.BatchID{}, frames...)
	index := h.inMemory.Index() + 1
	_, results, err := h.inMemory.Apply(index, 1, entry)
	assert.Must(h.t, err)
	for _, r := range h.onPebble {
		_, _, err := r.machine.Apply(index, 1, entry)
		assert.Must(h.t, err)
		assert.MustEqual(h.t, fmt.Sprintf("digest of %s after entry %d", r.name, index), r.machine.Digest(), h.inMemory.Digest())
	}

	h.want.beginEntry(index, h.nowMs)
	for i, c := range cmds {
		h.want.follow(c, &results[i])
	}
}

func (h *history) advanceClock() {
	h.nowMs += oneOf[int64](h.rng, 0, 1, 30, 30, 400, 1_000)
	if h.oneIn(120) {
		h.nowMs += oneOf[int64](h.rng, 100_000, 1_000_000, 8_000_000, 90_000_000)
	}
}

func (h *history) randomID() fsm.RecordID {
	return fsm.RecordID{
		Tenant: oneOf(h.rng, 1, doomedTenant),
		Scope:  oneOf(h.rng, historyScopes...),
		Key:    strconv.Itoa(h.rng.IntN(h.keys)),
	}
}

func (h *history) randomTTLMs() int64 {
	return oneOf[int64](h.rng, 1_000, 7_000, 90_000, 900_000, 7_200_000, longestTTLMs)
}

// randomCommands returns the commands of one entry.
func (h *history) randomCommands() (cmds []fsm.Command) {
	for range h.rng.IntN(48) {
		cmds = append(cmds, h.randomUseOf(h.randomID())...)
	}
	if h.oneIn(60) {
		id := h.randomID()
		cmds = append(cmds, fsm.DeleteRecords{Tenant: id.Tenant, Scope: id.Scope, Prefix: oneOf(h.rng, "", id.Key[:1])})
	}
	return cmds
}

func (h *history) randomUseOf(id fsm.RecordID) []fsm.Command {
	heldToken := h.want.tokens[id]
	switch percent := h.rng.IntN(100); {
	case percent < 50:
		claim := h.randomClaim(id)
		return []fsm.Command{claim, h.randomResult(id, claim.Token)}
	case percent < 70:
		return []fsm.Command{h.randomClaim(id)}
	case percent < 80:
		return []fsm.Command{h.randomResult(id, heldToken)}
	case percent < 85:
		return []fsm.Command{fsm.Renew{ID: id, Token: heldToken, LeaseMs: oneOf[int64](h.rng, 1_000, longestTTLMs)}}
	case percent < 90:
		return []fsm.Command{fsm.Release{ID: id, Token: heldToken}}
	default:
		return []fsm.Command{fsm.Delete{ID: id}}
	}
}

func (h *history) randomClaim(id fsm.RecordID) fsm.Claim {
	return fsm.Claim{
		ID:      id,
		Owner:   oneOf(h.rng, "o:a", "o:b", "o:c"),
		Token:   fsm.Token{1, byte(h.rng.Int()), byte(h.rng.Int())},
		LeaseMs: oneOf[int64](h.rng, 1_000, 5_000, 60_000),
		TTLMs:   h.randomTTLMs(),
	}
}

// randomResult returns a result with a unique body, whose size is on either side of store.SmallContentBytes.
func (h *history) randomResult(id fsm.RecordID, token fsm.Token) fsm.Complete {
	padding := noise(h.rng, oneOf(h.rng, 0, 100, 100, 900, 1_100, 5_000))
	return fsm.Complete{
		ID:         id,
		Token:      token,
		Status:     200,
		Headers:    []byte("{}"),
		Body:       fmt.Appendf(nil, "%016x%s", h.rng.Uint64(), padding),
		TTLMs:      h.randomTTLMs(),
		InheritTTL: h.oneIn(2),
	}
}

func (h *history) deleteTenant() {
	h.apply(fsm.UpdateTenant{Tenant: doomedTenant, SetSuspended: true, Suspended: true}, fsm.DeleteTenant{Tenant: doomedTenant})
	assert.MustEqual(h.t, "the deleted tenant", h.want.deletedTenant, doomedTenant)
}

func (h *history) changeLeader() {
	h.leader = h.rng.IntN(len(h.machines()))
	clear(h.searches)
	h.apply(fsm.StartTerm{GraceMs: 500})
}

// advanceDeletions does the leader's work: it searches for one step of each running deletion, and applies it.
func (h *history) advanceDeletions() {
	leader := h.machines()[h.leader]
	for _, number := range leader.RunningDeletions() {
		pending, _ := leader.NextStep(number, h.searches[number])
		step, next := pending.Find()
		h.searches[number] = next
		if step != nil {
			h.apply(*step)
		}
	}
}

// randomUpkeep sometimes does one of the things that a node does between two entries.
func (h *history) randomUpkeep(r *replica) {
	const totalWeight = 300
	choice := h.rng.IntN(totalWeight)
	for _, upkeep := range []struct {
		name   string
		weight int
		run    func()
	}{
		{"tidy", 30, func() { r.tidy() }},
		{"hold commits", 5, r.holdCommits},
		{"resume commits", 20, r.resumeCommits},
		{"reclaim", 8, func() { h.reclaim(r) }},
		{"scrub", 1, r.scrub},
		{"begin a backup", 3, func() { r.beginBackup(h.inMemory) }},
		{"finish a backup", 8, r.finishBackup},
		{"restart", 5, func() { h.restart(r) }},
	} {
		if choice < upkeep.weight {
			h.counts[upkeep.name]++
			upkeep.run()
			return
		}
		choice -= upkeep.weight
	}
}

func (h *history) reclaim(r *replica) {
	r.db.flush()
	// A round waits a second for the view of an open backup, so that case is rare.
	if r.backup != nil && !h.oneIn(8) {
		return
	}
	x := &round{DB: r.db, full: h.oneIn(2), surveyed: h.oneIn(2)}
	x.run()
	if x.reshaped {
		h.counts["reclaim that cuts tables"]++
	}
}

func (h *history) restart(r *replica) {
	clear(h.searches) // A cursor is valid only for the machine that returned it.
	if h.oneIn(4) {
		r.restart(r.loadBackup)
	} else {
		r.restart(r.loadCheckpoint)
	}
}

func (h *history) checkFinalState() {
	for len(h.inMemory.RunningDeletions()) > 0 {
		h.advanceDeletions()
	}
	want := contentOf(h.t, h.inMemory.Snapshot())
	for _, r := range h.onPebble {
		r.resumeCommits()
		r.finishBackup()
		contentOf(h.t, r.machine.Snapshot()).mustEqual(h.t, "final state of "+r.name, want)
		h.want.checkSavedIn(r)
		if h.want.deletedTenant != 0 {
			h.checkBackupLacksDeletedTenant(r)
		}
	}
}

func (h *history) checkBackupLacksDeletedTenant(r *replica) {
	restored := restoredFrom(h.t, r.machine.Snapshot(), nil)
	for _, scope := range historyScopes {
		for key := range h.keys {
			id := fsm.RecordID{Tenant: doomedTenant, Scope: scope, Key: strconv.Itoa(key)}
			assert.MustEqual(h.t, fmt.Sprint(id, " in a backup of ", r.name), restored.View(id).State, fsm.StateAbsent)
		}
	}
}

// checkThatAllExpires lets everything expire. Then every counter must be 0, and no result may be left on the disk.
func (h *history) checkThatAllExpires() {
	h.nowMs += 3 * longestTTLMs
	for h.anyReapIsDue() {
		h.apply()
	}
	for _, r := range h.onPebble {
		for r.tidy() {
		}
		assert.Equal(h.t, "records of "+r.name, r.machine.Records(), 0)
		assert.Equal(h.t, "bytes of the records of "+r.name, r.machine.RecordBytes(), 0)
		assert.Equal(h.t, "locks of "+r.name, r.machine.Locks(), 0)
		for _, tenant := range []fsm.TenantID{1, doomedTenant} {
			assert.Equal(h.t, fmt.Sprintf("stored bytes of tenant %d in %s", tenant, r.name), r.machine.StoredBytes(tenant), 0)
		}
		rows := 0
		r.db.Scan([]byte{store.KindRecord}, []byte{store.KindRecord + 1}, false, func(_, _ []byte) bool {
			rows++
			return true
		})
		assert.Equal(h.t, "rows of results in "+r.name, rows, 0)
	}
}

func (h *history) anyReapIsDue() bool {
	for _, m := range h.machines() {
		if dueMs, ok := m.ReapDueMs(); ok && dueMs <= h.nowMs {
			return true
		}
	}
	return false
}
