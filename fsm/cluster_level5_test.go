package fsm

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

var (
	toLevel5 = RaiseFeatureLevel{Level: Level5, Version: "0.5.0"}
	toLevel6 = RaiseFeatureLevel{Level: Level6, Version: "0.6.0"}
	toLevel7 = RaiseFeatureLevel{Level: Level7, Version: "0.7.0"}
	toLevel8 = RaiseFeatureLevel{Level: Level8, Version: "0.8.0"}
	toLevel9 = RaiseFeatureLevel{Level: Level9, Version: "0.9.0"}

	toLevel10 = RaiseFeatureLevel{Level: Level10, Version: "0.10.0"}
	toLevel11 = RaiseFeatureLevel{Level: Level11, Version: "0.11.0"}
	toLevel17 = RaiseFeatureLevel{Level: Level17, Version: "0.17.0"}
	toLevel18 = RaiseFeatureLevel{Level: Level18, Version: "0.18.0"}
)

// atLevel5 is connected with all that level 5 stores. Its golden file is released, so it must never change.
func atLevel5(tb testing.TB) *journal {
	j := connected(tb)
	j.apply(0, toLevel5)
	j.apply(j.m.ClockMs()+1, SetWallOffset{OffsetMs: dayMs})
	j.apply(j.m.ClockMs()+1, SetWallOffset{OffsetMs: 2 * dayMs})
	taken := Claim{ID: RecordID{Tenant: 1, Scope: "level", Key: "5"}, Owner: "a", Token: tok(51), LeaseMs: MinLeaseMs, TTLMs: dayMs}
	j.apply(0, taken)
	taken.Owner, taken.Token = "b", tok(52)
	if r := j.apply(j.m.ClockMs()+MinLeaseMs, taken); r.Attempt != 2 {
		tb.Fatalf("the takeover gave %+v", r)
	}
	j.apply(0, IgnoreEvents{Tenant: 1, Events: []EventID{eventBySeq(j.m, 4).ID}})
	j.apply(0, Audited{goldenBy, PutPlan{Plan{Name: "roomy", MaxEvents: 9_000_000, MaxEventBytes: 1 << 40}}})
	j.apply(0, Audited{goldenBy, PutSession{Session{1, "lnk_5", LinkUsed, "anna", ScopeEventsRead, noon2026, noon2026 + dayMs}}})
	j.apply(0, Audited{goldenBy, PutSession{Session{ID: "ses_5", State: SignedOut, MadeAtMs: noon2026}}})
	j.apply(0, Audited{goldenBy, goldenDestination})
	j.apply(0, typed("fanned", "invoice.paid", 5))
	return j
}

// atLevel6 is atLevel5 with all that level 6 stores. A golden file holds it.
func atLevel6(tb testing.TB) *journal {
	j := atLevel5(tb)
	j.apply(0, toLevel6)
	taken := Claim{ID: RecordID{Tenant: 1, Scope: "level", Key: "6"}, Owner: "a", Token: tok(61), LeaseMs: MinLeaseMs, TTLMs: dayMs}
	j.apply(0, taken)
	taken.Owner, taken.Token = "b", tok(62)
	if r := j.apply(j.m.ClockMs()+MinLeaseMs, taken); r.EarlierAttemptMs == 0 {
		tb.Fatalf("the takeover gave %+v", r)
	}
	taken.ID.Key = "twice"
	j.apply(0, taken)
	taken.Owner, taken.Token = "c", tok(63)
	j.apply(j.m.ClockMs()+MinLeaseMs, taken)
	j.apply(0, Complete{ID: taken.ID, Token: taken.Token, Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: dayMs})
	j.apply(0, Audited{goldenBy, filteredDestination("eu", 7)})
	routed := AcceptEvent{Tenant: 1, Source: 1, Nonce: 6, ProviderID: "routed", Payload: []byte{6}, Routing: Routing{"page.echo", 77}}
	routed.Refused = []FilterID{7}
	if r := j.apply(0, routed); r.Outcome != EventAccepted || r.Event.Routing != routed.Routing {
		tb.Fatalf("the event gave %+v", r)
	}
	strict := *j.m.Directory().SourceByID(1)
	strict.Dedupe = DedupeContent
	if r := j.apply(0, PutSource{Source: strict, IfRevision: strict.Revision}); r.Outcome != OK || r.Source.Dedupe != DedupeContent {
		tb.Fatalf("the source gave %+v", r)
	}
	j.apply(0, UpdateTenant{Tenant: 2, SetPayloadPolicy: true, PayloadPolicy: PayloadReplayWindow})
	awaiting := j.apply(0, AcceptEvent{Tenant: 2, Source: 2, Nonce: 6, ProviderID: "awaiting", Payload: []byte{6}}).Event
	if awaiting == nil || !awaiting.Awaiting() || j.apply(0, ForgetEvent{2, awaiting.ID}).Count != 1 {
		tb.Fatalf("the event without a destination is %+v", awaiting)
	}
	j.apply(0, UpdateTenant{Tenant: 2, SetHashAuditKeys: true, HashAuditKeys: true})
	erased := j.apply(0, AcceptEvent{Tenant: 2, Source: 2, Nonce: 6, ProviderID: "erased", Payload: []byte{6}}).Event
	if r := j.apply(0, EraseEvents{2, []EventID{erased.ID}}); r.Count != 1 {
		tb.Fatalf("the erasure gave %+v", r)
	}
	gone := j.apply(0, CreateTenant{PublicID: "ten_gone", Slug: "gone"}).Tenant.ID
	j.apply(0, UpdateTenant{Tenant: gone, SetSuspended: true, Suspended: true})
	j.finishDeletion(j.apply(0, DeleteTenant{gone}).Count, nil)
	j.apply(0, DeleteRecords{Tenant: 1, Scope: "level", Prefix: "7"})
	j.must(saved(newID(1, "level", "77"), "1"))
	return j
}

// atLevel7 is atLevel6 with all that level 7 stores. A golden file holds it.
func atLevel7(tb testing.TB) *journal {
	j := atLevel6(tb)
	j.apply(0, toLevel7)
	c := Claim{ID: RecordID{Tenant: 1, Scope: "cards"}, Owner: "a", Token: tok(71), LeaseMs: MinLeaseMs, TTLMs: dayMs}
	for _, c.ID.Key = range []string{"declined", "taken"} {
		j.apply(0, c)
		j.apply(0, Renew{ID: c.ID, Token: c.Token, KeepLease: true, Declined: true})
	}
	if r := j.apply(j.m.ClockMs()+MinLeaseMs, c); !r.EarlierDeclined {
		tb.Fatalf("the takeover gave %+v", r)
	}
	source, further := aSource(), aDestination("retired")
	source.PublicID, source.Name, further.Source.Parent = "src_7", "seven", "src_7"
	j.must(PutSource{Source: source}, further)
	j.send(j.m.directory.Source(1, "src_7").ID, 9)
	if r := j.apply(0, ForceDelete{1, "dst_retired"}); r.Outcome != OK || r.Count != 1 {
		tb.Fatalf("the removal gave %+v", r)
	}
	return j
}

// atLevel8 is atLevel7 with all that level 8 stores. A golden file holds it.
func atLevel8(tb testing.TB) *journal {
	j := atLevel7(tb)
	j.apply(0, toLevel8)
	further := aDestination("second")
	further.Source.Parent = "src_7"
	j.must(further)
	source := j.m.directory.Source(1, "src_7")
	for i, version := range []string{"2025-09-30.clover", "2026-03-25.dahlia"} {
		j.apply(0, AcceptEvent{Tenant: 1, Source: source.ID, Nonce: uint64(81 + i), ProviderID: "twice", Payload: []byte{8}, APIVersion: version})
	}
	if events := j.listed(EventQuery{Name: "twice"}); len(events) != 2 || !events[1].sharesDuplicates || j.m.MixedVersions(source) == nil {
		tb.Fatalf("the events are %+v, and the versions %q", events, j.m.MixedVersions(source))
	}
	return j
}

// atLevel9 is atLevel8 with all that level 9 stores. A golden file holds it.
func atLevel9(tb testing.TB) *journal {
	j := atLevel8(tb)
	j.apply(0, toLevel9)
	temporary := aTemporary("laptop")
	temporary.Source.Parent, temporary.Source.ResignSecret = "src_7", []byte("sealed")
	j.must(temporary)
	j.send(j.m.directory.Source(1, "src_7").ID, 9)
	if copies := j.eventsWhere(true); len(copies) != 1 {
		tb.Fatalf("the temporary destination has the events %+v", copies)
	}
	return j
}

// atLevel10 is atLevel9 with all that level 10 stores. A golden file holds it.
func atLevel10(tb testing.TB) *journal {
	j := atLevel9(tb)
	j.apply(0, toLevel10)
	j.apply(0, CreateKey{Tenant: 1, PublicID: "key_10", Hash: [32]byte{10}, Scopes: ScopeWebhooksRead | ScopeWebhooksListen})
	j.must(PutSession{Session{1, "lnk_10", LinkMade, "support", ScopeWebhooksRead, noon2026, noon2026 + dayMs}})
	temporary := aTemporary("desktop")
	temporary.Source.Parent = "src_7"
	temporary.Source.CreatedBy = "key_10"
	j.must(temporary)
	j.must(Audited{goldenBy, AuditTest{Tenant: 1, PublicID: "src_7", ProviderID: "test_own_1", RawType: "invoice.paid"}})
	return j
}

// atLevel11 is atLevel10 at level 11, which adds nothing to a snapshot. A golden file holds it.
func atLevel11(tb testing.TB) *journal {
	j := atLevel10(tb)
	j.apply(0, toLevel11)
	return j
}

// atLevel17 is atLevel11 with all that level 17 stores. A golden file holds it.
func atLevel17(tb testing.TB) *journal {
	j := atLevel11(tb)
	j.apply(0, toLevel17)
	c := Claim{ID: newID(1, "level", "17"), Owner: "a", Token: tok(171), LeaseMs: MinLeaseMs, TTLMs: dayMs, AtMostOnce: true}
	j.apply(0, c)
	if r := j.apply(j.m.ClockMs()+MinLeaseMs, c); r.Outcome != Blocked {
		tb.Fatalf("the second claim gave %+v", r)
	}

	generic := aSource()
	generic.PublicID = "src_17"
	generic.Provider = genericProvider
	generic.Name = "level17"
	j.must(PutSource{Source: generic})
	if e := j.send(j.m.directory.lastSource, 17).Event; e.KeyNonce == 0 {
		tb.Fatalf("the generic event has no key nonce: %+v", e)
	}
	if erased := j.erase(j.send(j.m.directory.lastSource, 17).Event); erased != 1 {
		tb.Fatalf("%d events were erased", erased)
	}
	return j
}

// atLevel18 is atLevel17 with all that level 18 stores. A golden file holds it.
func atLevel18(tb testing.TB) *journal {
	j := atLevel17(tb)
	j.apply(0, toLevel18)
	c := Claim{ID: newID(1, "level", "18"), Owner: "a", Token: tok(181), LeaseMs: MinLeaseMs, TTLMs: dayMs, AtMostOnce: true}
	j.apply(0, c.OutlastResult(MaxTTLMs))
	c.ID.Key = "reconciled"
	j.apply(0, c)
	c.Reconcile = true
	c.Token = tok(182)
	if r := j.apply(j.m.ClockMs()+MinLeaseMs, c); r.Attempt != 2 {
		tb.Fatalf("the takeover gave %+v", r)
	}
	j.apply(0, Renew{ID: c.ID, Token: c.Token, KeepLease: true, NewAttempt: true})
	if r := j.apply(0, Audited{goldenBy, Delete{newID(1, "level", "17"), StateLapsed}}); !r.Existed {
		tb.Fatalf("the deletion gave %+v", r)
	}
	return j
}

func TestGrantsCountTakeovers(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	expect := func(what string, afterMs int64, owner string, token byte, want uint16) {
		t.Helper()
		if r := j.apply(max(j.m.ClockMs(), noon2026)+afterMs, claimBy(owner, tok(token))); r.Outcome != Granted || r.Attempt != want {
			t.Errorf("%s: %v, attempt %d, want %d", what, r.Outcome, r.Attempt, want)
		}
	}
	expect("the first lock", 0, "a", 1, 1)
	expect("a takeover at level 1", leaseMs, "b", 2, 2)
	j.apply(0, toLevel5)
	expect("re-entering a lock of level 1", 0, "b", 3, 0)
	expect("taking that one over", leaseMs, "c", 4, 2)
	j.m = mustRestore(t, written(t, j.m.Snapshot()))
	expect("re-entering after a snapshot", 0, "c", 5, 2)
	expect("another takeover", leaseMs, "d", 6, 3)
	j.apply(0, Release{ID: claimBy("d", tok(6)).ID, Token: tok(6)})
	expect("after a release", 0, "e", 7, 1)
	expect("after the TTL", 3*dayMs, "f", 8, 1)
}

func TestGoldenSnapshotOfLevel5(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v5", atLevel5) }
func TestGoldenSnapshotOfLevel6(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v6", atLevel6) }
func TestGoldenSnapshotOfLevel7(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v7", atLevel7) }
func TestGoldenSnapshotOfLevel8(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v8", atLevel8) }
func TestGoldenSnapshotOfLevel9(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v9", atLevel9) }

func TestGoldenSnapshotOfLevel10(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v10", atLevel10) }

func TestGoldenSnapshotOfLevel11(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v11", atLevel11) }

func TestGoldenSnapshotOfLevel17(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v17", atLevel17) }

func TestGoldenSnapshotOfLevel18(t *testing.T) { wantGoldenSnapshot(t, "snapshot_v18", atLevel18) }

func wantGoldenSnapshot(t *testing.T, name string, state func(testing.TB) *journal) {
	t.Parallel()
	m := state(t).m
	file := written(t, m.Snapshot())
	want := golden(t, name, file)
	if !bytes.Equal(file, want) {
		t.Error("the state is written as other bytes")
	}
	if got := dump(mustRestore(t, want)); got != dump(m) {
		t.Errorf("restored\n%s\nwant\n%s", diff(got, dump(m)), diff(dump(m), got))
	}
}

func TestLaterSectionsAreChecked(t *testing.T) {
	t.Parallel()
	later := sectionsOf(t, atLevel5(t).m)
	const at = int(sectionPastOffsets) - 1
	wantRefused(t, assembled(t, append(sectionsOf(t, connected(t).m), rawSection{sectionPastOffsets, Level5, nil})), ErrMalformed, false)
	wantRefused(t, assembled(t, slices.Delete(copyOf(later), at-1, at)), ErrMalformed, false)
	wantRefused(t, assembled(t, twice(at)(copyOf(later))), ErrMalformed, false)
	for _, version := range []uint16{1, 4, FeatureLevel + 1} {
		later[at].version = version
		wantRefused(t, assembled(t, later), ErrUnsupported, false)
	}
}

// A backup of either level is restored at level 5, and stays whole through a recovery and the next snapshot.
func TestRestoreAtLevel5(t *testing.T) {
	t.Parallel()
	to := testIdentity()
	to.FeatureLevel, to.FeatureVersion = toLevel5.Level, toLevel5.Version
	for _, from := range []*Machine{connected(t).m, atLevel5(t).m} {
		file, _, err := rebased(written(t, from.Snapshot()), to, 900, 9)
		if err != nil {
			t.Fatal(err)
		}
		if s, _, err := Inspect(mustRead(t, file)); err != nil || s.FeatureLevel != Level5 {
			t.Fatalf("inspected %+v, %v", s, err)
		}
		m := mustRestore(t, file)
		if got, want := dumpRecords(m), dumpRecords(from); got != want {
			t.Errorf("restored\n%s\nwant\n%s", diff(got, want), diff(want, got))
		}
		if !m.Recover(Recovery{ClusterID: "clu_next", Epoch: 9}) {
			t.Fatal("not recovered")
		}
		again := mustRestore(t, written(t, m.Snapshot()))
		if d := again.Directory(); dump(again) != dump(m) || !d.HasLevel(Level5) || !slices.Equal(d.pastOffsets, from.directory.pastOffsets) {
			t.Errorf("level %d, offsets %v, differences %s", d.FeatureLevel, d.pastOffsets, diff(dump(again), dump(m)))
		}
	}
}

// laterCommand got its field at level 5.
type laterCommand struct{ field bool }

const typeLater CommandType = 250

func (laterCommand) commandType() CommandType { return typeLater }

func (c laterCommand) RequiredLevel() uint32 {
	if c.field {
		return Level5
	}
	return 1
}

func (c laterCommand) appendPayload(b []byte) []byte {
	if c.RequiredLevel() >= Level5 {
		b = appendBool(b, c.field)
	}
	return b
}

// TestCommandVersions changes the table of commands, so it is not parallel.
func TestCommandVersions(t *testing.T) {
	commands[typeLater] = row{byActor: true, later: versions{Level5}, decode: func(d *decoder) Command {
		return laterCommand{field: d.version >= Level5 && d.bool("field")}
	}}
	defer func() { commands[typeLater] = row{} }()
	for cmd, version := range map[Command]byte{
		laterCommand{}: 1, laterCommand{true}: Level5, Audited{goldenBy, laterCommand{}}: 1, Audited{goldenBy, laterCommand{true}}: 1,
	} {
		b := Encode(cmd)
		if got, err := Decode(b); got != cmd || b[1] != version {
			t.Errorf("%+v has version %d, want %d; decoded %+v, %v", cmd, b[1], version, got, err)
		}
	}
	if _, err := Decode(framed(byte(typeLater), 4, nil)); !errors.Is(err, ErrUnsupported) {
		t.Errorf("version 4: %v", err)
	}
}

func TestOutagesMoveNoPastDate(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.entry(noon2026, anEvent("before"), anEvent("between"), claimBy("a", tok(1)))
	first := j.apply(noon2026+2*leaseMs, report(j, 1, DeliverySucceeded)).Event
	j.entry(0, toLevel5, SetWallOffset{OffsetMs: dayMs})
	j.apply(0, SetWallOffset{OffsetMs: 2 * dayMs})
	second := j.apply(noon2026+3*leaseMs, report(j, 2, DeliveryFailed)).Event
	j.apply(0, SetWallOffset{OffsetMs: 3 * dayMs})

	m := mustRestore(t, written(t, j.m.Snapshot()))
	d, lapsed := m.Directory(), make(map[TenantID]LapsedLocks)
	m.CountLapsed(lapsed, *new(LockCursor), 0)
	got := []int64{d.EndedDateMs(first), d.EndedDateMs(second), lapsed[1].SinceMs, d.DateMs(m.ClockMs() + 1), d.DateMs(NeverMs)}
	want := []int64{noon2026 + 2*leaseMs, noon2026 + 3*leaseMs + 2*dayMs, noon2026 + leaseMs, m.ClockMs() + 1 + 3*dayMs, NeverMs}
	if !slices.Equal(got, want) {
		t.Errorf("dates %v, want %v", got, want)
	}
}

func TestPastOffsetsAreBounded(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	for _, want := range []int{0, maxPastOffsets} { // level 1 keeps none, because its snapshots would lose them
		for i := range int64(maxPastOffsets + 5) {
			j.apply(j.m.ClockMs()+1, SetWallOffset{OffsetMs: i})
		}
		if got := len(j.m.directory.pastOffsets); got != want || dump(mustRestore(t, written(t, j.m.Snapshot()))) != dump(j.m) {
			t.Errorf("%d offsets, want %d, also after a snapshot", got, want)
		}
		j.apply(0, toLevel5)
	}
}
