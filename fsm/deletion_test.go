package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
)

// finishDeletion does the leader's work, and returns the number of steps. After each step it calls between, which may be nil, and
// searches from the beginning if that returns true.
func (j *journal) finishDeletion(number int64, between func(DeletionStep) (again bool)) (steps int) {
	j.tb.Helper()
	var search DeletionSearch
	for range 10_000 {
		pending, ok := j.m.NextStep(number, search)
		if !ok {
			return steps
		}
		var step *DeletionStep
		if step, search = pending.Find(); step == nil {
			continue
		}
		if r := j.apply(0, *step); r.Outcome != OK {
			j.tb.Fatalf("step %d gave %+v, want OK", steps, r)
		}
		if steps++; between != nil && between(*step) {
			search = DeletionSearch{}
		}
	}
	j.tb.Fatal("the deletion does not end")
	return steps
}

func (j *journal) deletion(number int64) Deletion {
	all := j.m.Deletions()
	return all[slices.IndexFunc(all, func(x Deletion) bool { return x.Number == number })]
}

// must applies commands that have to succeed.
func (j *journal) must(cmds ...Command) {
	j.tb.Helper()
	for i, r := range j.entry(0, cmds...) {
		if !slices.Contains([]Outcome{OK, Granted, Stored, Deleted, KeyCreated, TenantCreated, EventAccepted, EventDuplicate, AttemptNoted}, r.Outcome) {
			j.tb.Fatalf("%+v gave %+v, want a successful outcome", cmds[i], r)
		}
	}
}

func saved(id RecordID, body string) Complete {
	return Complete{ID: id, Status: 200, Headers: emptyHeaders, Body: []byte(body), TTLMs: dayMs}
}

func lockOf(id RecordID, leaseMs int64) Claim {
	return Claim{ID: id, Owner: "o", Token: tok(1), LeaseMs: leaseMs, TTLMs: dayMs}
}

// level6OnDisk returns a journal with one tenant, whose rows are on a disk.
func level6OnDisk(t *testing.T) *journal {
	j := &journal{tb: t, m: New(onDisk(newTestDisk()))}
	j.entry(noon2026, toLevel6, Init{ClusterID: "clu_1"}, CreateTenant{PublicID: "ten_1", Slug: "acme"})
	return j
}

// stateBytes returns the records of a backup, and all rows after a checkpoint.
func stateBytes(t *testing.T, m *Machine) (parts map[string][]byte) {
	t.Helper()
	parts = make(map[string][]byte)
	r := readerOf(t, written(t, m.Snapshot()))
	for section, err := r.Next(); err != io.EOF; section, err = r.Next() {
		name := fmt.Sprint("section ", section.ID)
		if err == nil {
			err = eachRecord(r, func(b []byte) error {
				parts[name] = append(parts[name], b...)
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := m.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	m.rows.Scan([]byte{0}, []byte{0xff}, false, func(key, value []byte) bool {
		name := fmt.Sprintf("rows %c", key[0])
		parts[name] = append(append(parts[name], key...), value...)
		return true
	})
	return parts
}

func partsWith(parts map[string][]byte, marker string) (names []string) {
	for name, b := range parts {
		if bytes.Contains(b, []byte(marker)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// fillTenant puts a marker into every text of tenant 2, and gives it every kind of row.
func fillTenant(j *journal, mark string) {
	by := Actor{Name: mark, Role: TenantRole, RequestID: mark, Address: mark}
	source := Source{
		Tenant: 2, PublicID: "src_" + mark, Provider: mark, Name: mark, CallbackURL: "https://" + mark, DisabledReason: mark, Options: []byte(mark),
		Secrets: []SourceSecret{{PublicID: mark, Sealed: []byte(mark), Hint: mark}}, SigningSecret: []byte(mark), DedupeWindowMs: dayMs,
		Headers: []byte(mark), HeaderNames: []string{mark}, OrderBy: "/" + mark,
	}
	further, idle := source, source
	further.PublicID, further.Parent, further.Destination, further.Secrets = "dst_"+mark, source.PublicID, mark, nil
	idle.PublicID, idle.Name, idle.CallbackURL = "src_idle_"+mark, "idle-"+mark, ""
	j.must(
		Audited{by, CreateTenant{PublicID: "ten_2", Slug: mark, Name: mark}},
		Audited{by, PutDataKey{Tenant: 2, Wrapped: []byte(mark)}},
		Audited{by, CreateKey{Tenant: 2, PublicID: "key_" + mark, Name: mark, Hint: mark, Hash: [32]byte{2}}},
		Audited{by, CreateKey{Tenant: 2, PublicID: "key_leaked", Name: mark, Hint: mark, Hash: [32]byte{3}}},
		Audited{by, RevokeKey{Tenant: 2, PublicID: "key_leaked"}},
		Audited{by, UseLink{ID: mark, Tenant: 2, Name: mark, EndsAtMs: noon2026 + dayMs}},
		Audited{by, PutSession{Session{Tenant: 2, ID: "lnk_" + mark, State: LinkMade, Name: mark, EndsAtMs: noon2026 + dayMs}}},
		Audited{by, PutSource{Source: source}}, Audited{by, PutSource{Source: further}}, Audited{by, PutSource{Source: idle}},
		Audited{by, DeleteRecords{Tenant: 2, Scope: mark, Prefix: mark + "none"}},
	)
	from := j.m.directory.Source(2, source.PublicID).ID
	for i := range 2*auditEntriesPerStep + MaxStepItems {
		name := fmt.Sprint(mark, i)
		result := saved(newID(2, mark, name), strings.Repeat(mark, 1+i%2*400))
		if i%7 == 0 {
			result.TTLMs = 1_000 + int64(i%2)*999 // expired, and not swept
		}
		j.must(Audited{goldenBy, result})
		if i <= MaxStepItems {
			lock := lockOf(newID(2, mark, "lock"+name), []int64{MinLeaseMs, NeverMs}[i%2])
			lock.Owner, lock.Fingerprint = mark, mark
			j.must(lock, AcceptEvent{Tenant: 2, Source: from + SourceID(i%2*2), Nonce: 7, ProviderID: name, RawType: mark, Type: mark,
				Payload: []byte(mark), Routing: Routing{FineType: mark}})
		}
	}
	first := j.m.events.first(queueOf(kindDue, from))
	j.must(ReportAttempt{Tenant: 2, Event: first.ID, Number: 1, Attempt: Attempt{Error: mark, Answer: mark}, Result: DeliveryFailed})
	j.must(ReportAttempt{Tenant: 2, Event: j.m.events.first(queueOf(kindDue, from)).ID, Number: 1, Result: DeliverySucceeded})
	j.advance(j.m.ClockMs() + 1_500)
	j.must(Audited{by, UpdateTenant{Tenant: 2, SetSuspended: true, Suspended: true}})
}

func TestDeletedTenantLeavesNoTrace(t *testing.T) {
	t.Parallel()
	const mark = "zq7x"
	j, twin := level6OnDisk(t), level6OnDisk(t)
	for _, j := range []*journal{j, twin} {
		j.must(PutSource{Source: aSource()}, anEvent("e"), saved(recordID("k"), "1"), lockOf(recordID("held"), NeverMs))
	}
	twin.must(toLevel7)
	alone, stored := stateBytes(t, twin.m), j.m.StoredBytes(1)
	fillTenant(j, mark)
	j.must(toLevel7) // for the queues by age
	for _, bare := range []bool{false, true} {
		e := j.m.events.first(queueOf(kindDue, j.m.directory.Sources(2)[0].ID))
		j.must(ReportAttempt{Tenant: 2, Event: e.ID, Number: 1, Result: DeliverySucceeded, SetPayload: bare})
	}
	j.must(Audited{goldenBy, PutPlan{Plan{Name: "later"}}})
	full := stateBytes(t, j.m)
	for kind := kindEvent; kind < queueKindsEnd; kind++ {
		if name := fmt.Sprintf("rows %c", kind); len(full[name]) <= len(alone[name]) {
			t.Errorf("%s have %d bytes with the tenant, want more than the %d without it", name, len(full[name]), len(alone[name]))
		}
	}
	if found := partsWith(full, mark); len(found) < 17 {
		t.Errorf("the marker is only in %v, want it in at least 17 parts", found)
	}
	_, entries := j.m.AuditLog(0, 0)

	number := j.apply(0, Audited{goldenBy, DeleteTenant{2}}).Count
	follower := &journal{tb: t, m: mustRestore(t, written(t, j.m.Snapshot())), index: j.index}
	step := 0
	steps := j.finishDeletion(number, func(c DeletionStep) bool {
		follower.apply(0, c)
		if step++; step%4 != 0 {
			return false
		}
		follower.m = mustRestore(t, written(t, follower.m.Snapshot()))
		if step == 4 {
			reopen(t, j)
		}
		return true
	})
	if got, want := dump(follower.m), dump(j.m); got != want {
		t.Errorf("a follower that was restored in between has\n%s\nwant\n%s", diff(got, want), diff(want, got))
	}
	deletion := j.deletion(number)
	if deletion.EndedAtMs == 0 {
		t.Errorf("the deletion is %+v, want it ended", deletion)
	}
	assert.Equal(t, "deleted locks", deletion.Locks, MaxStepItems+1)
	assert.Equal(t, "deleted events", deletion.Events, 386)
	if deletion.Records < 1_000 {
		t.Errorf("deleted records = %d, want at least 1000", deletion.Records)
	}
	if steps < 8 {
		t.Errorf("steps of the deletion = %d, want at least 8", steps)
	}

	left := stateBytes(t, j.m)
	if found := partsWith(left, mark); len(found) > 0 {
		t.Errorf("the marker is left in %v, want it nowhere", found)
	}
	for name, b := range left {
		mayDiffer := []string{"rows k", "rows s"} // hashes of keys, and totals
		for _, id := range []snapshot.SectionID{sectionState, sectionTenants, sectionUsage, sectionPlans, sectionAudit, sectionDeletedTenants, sectionDeletions} {
			mayDiffer = append(mayDiffer, fmt.Sprint("section ", id))
		}
		if !slices.Contains(mayDiffer, name) && !bytes.Equal(b, alone[name]) {
			t.Errorf("%s differ from those before the tenant was created", name)
		}
	}
	_, claims := j.m.Usage(2)
	assert.Equal(t, "claims of the deleted tenant", claims, 0)
	assert.Equal(t, "stored bytes of the deleted tenant", j.m.StoredBytes(2), 0)
	assert.Equal(t, "stored bytes of the other tenant", j.m.StoredBytes(1), stored)

	log, total := j.m.AuditLog(entries-1, 10)
	assert.MustEqual(t, "entries of the audit log", total, entries+2)
	assert.Equal(t, "target of the last entry before the deletion", log[0].Target, "later")
	assert.Equal(t, "action of the deletion's first entry", log[1].Action, ActionDeleteTenant)
	assert.Equal(t, "actor of the deletion's first entry", log[1].By, goldenBy)
	assert.Equal(t, "action of the deletion's second entry", log[2].Action, ActionEraseAudit)
	if j.m.Identity().RevokedKeys["key_leaked"] == 0 {
		t.Error("a restored backup would accept the revoked key again")
	}
	if r := j.apply(0, CreateTenant{PublicID: "ten_2", Slug: "other"}); r.Outcome != Conflict {
		t.Errorf("using the id again gave %v, want Conflict", r.Outcome)
	}
	r := j.apply(0, CreateTenant{PublicID: "ten_3", Slug: mark})
	if assert.Equal(t, "outcome of using the slug again", r.Outcome, TenantCreated) {
		assert.Equal(t, "id of the new tenant", r.Tenant.ID, 3)
	}
	assert.Equal(t, "number of tenants", len(j.m.Directory().Tenants()), 2)
	j.advance(noon2026 + 400*dayMs)
	if j.m.Records() != 0 || j.m.RecordBytes() != 0 {
		t.Errorf("%d records of %d bytes are counted after all have expired, want none", j.m.Records(), j.m.RecordBytes())
	}
}

func TestNothingChangesATenantThatIsBeingDeleted(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.must(anEvent("dead"), anEvent("queued"), lockOf(recordID("k"), NeverMs))
	j.must(report(j, 1, DeliveryFailed))
	late := report(j, 2, DeliveryFailed)
	for _, c := range []struct {
		cmd  Command
		want Outcome
	}{
		{DeleteTenant{1}, NotFound}, {DeleteRecords{1, "orders", ""}, NotFound}, {toLevel6, OK}, {DeleteTenant{1}, Conflict}, {DeleteTenant{9}, NotFound},
		{UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}, OK}, {DeleteTenant{1}, Deleted},
		{DeleteTenant{1}, NotFound}, {UpdateTenant{Tenant: 1, SetSuspended: true}, NotFound}, {late, NotFound}, {anEvent("new"), NotFound},
		{CreateKey{Tenant: 1, PublicID: "key_1"}, NotFound}, {PutSource{Source: aSource()}, NotFound}, {DeleteRecords{1, "orders", ""}, NotFound},
		{ReplayEvents{Tenant: 1, Events: []EventID{{1, 7}}, Nonce: "rpl_1"}, NotFound}, {Audited{goldenBy, Delete{ID: recordID("k")}}, NotFound},
		{lockOf(recordID("new"), NeverMs), TenantSuspended}, {CreateTenant{PublicID: "ten_2", Slug: "acme"}, Conflict}, {DeletePlan{"p"}, OK},
		{DeletionStep{Deletion: 1, Epoch: 2}, Conflict}, {DeletionStep{Deletion: 1, Epoch: 1, Last: true}, Conflict}, {DeletionStep{Deletion: 2, Epoch: 1}, NotFound},
	} {
		if r := j.apply(0, c.cmd); r.Outcome != c.want {
			t.Fatalf("%T%+v gave %v, want %v", c.cmd, c.cmd, r.Outcome, c.want)
		}
	}
	j.advance(noon2026 + 400*dayMs) // the dead letter would cause a warning
	j.finishDeletion(1, nil)
	d := j.m.Directory()
	assert.Equal(t, "accepted events", j.m.acceptedEvents, 2)
	assert.Equal(t, "locks", j.m.Locks(), 0)
	assert.Equal(t, "days with usage", len(j.m.UsageDays(1, 0, math.MaxInt32)), 0)
	assert.Equal(t, `TenantByName("ten_1")`, d.TenantByName("ten_1"), nil)
	if d.DeletedTenant("ten_1") == nil {
		t.Error(`DeletedTenant("ten_1") = nil, want the tenant`)
	}
	assert.Equal(t, `DeletedTenant("acme")`, d.DeletedTenant("acme"), nil)
}

func TestDeleteRecordsSparesLiveLocksAndLaterResults(t *testing.T) {
	t.Parallel()
	j := level6OnDisk(t)
	j.must(CreateTenant{PublicID: "ten_2", Slug: "other"})
	stay := []RecordID{recordID("an"), recordID("anna"), newID(1, "orders2", "ann@1"), newID(1, "order", "sann@1"), newID(2, "orders", "ann@1")}
	for _, id := range stay {
		j.must(saved(id, "1"))
	}
	j.must(lockOf(recordID("ann@live"), dayMs), lockOf(recordID("ann@done"), dayMs))
	untouched := j.m.StoredBytes(1)
	j.must(SetWallOffset{OffsetMs: hourMs})
	for i := range 2 * MaxStepItems {
		j.must(saved(recordID(fmt.Sprint("ann@", i)), strings.Repeat("1", 1+i%2*2_000)))
	}
	j.must(lockOf(recordID("ann@lapsed"), MinLeaseMs), lockOf(recordID("ann@taken"), MinLeaseMs))
	j.advance(noon2026 + MinLeaseMs)
	j.must(SetWallOffset{}) // the results now have dates in the future

	cmd := DeleteRecords{Tenant: 1, Scope: "orders", Prefix: "ann@"}
	p := DeletionPreview{Of: cmd}
	assert.Equal(t, "PreviewLocks", j.m.PreviewLocks(&p, 0), false)
	assert.Equal(t, "Preview", j.m.RecordLog().Preview(&p, 0), false)
	assert.Equal(t, "records in the preview", p.Records, 2*MaxStepItems)
	assert.Equal(t, "locks in the preview", p.Locks, 2)
	assert.Equal(t, "kept locks in the preview", p.KeptLocks, 2)
	assert.Equal(t, "examples in the preview", len(p.Examples), 10)
	number := j.apply(0, Audited{goldenBy, cmd}).Count
	if r := j.apply(0, Audited{goldenBy, cmd}); r.Outcome != OK || r.Count != number {
		t.Errorf("the same request gave %+v, want OK with Count %d", r, number)
	}
	// All of this happens in the millisecond in which the deletion began.
	done := saved(recordID("ann@done"), "2")
	done.Token = tok(1)
	j.must(Delete{ID: recordID("ann@7")}, saved(recordID("ann@7"), "2"), saved(recordID("ann@new"), "2"), done, lockOf(recordID("ann@taken"), dayMs))
	var first DeletionStep
	j.finishDeletion(number, func(c DeletionStep) bool {
		if first.Deletion != 0 {
			return false
		}
		first = c
		j.must(lockOf(recordID("ann@lapsed"), dayMs))
		first.Records = append(first.Records, RecordPosition{"orders", "anna"})
		if r := j.apply(0, first); r.Count != 0 {
			t.Errorf("a repeated step gave %+v, want Count 0", r)
		}
		j.m = mustRestore(t, written(t, j.m.Snapshot()))
		return true
	})
	deletion := j.deletion(number)
	assert.Equal(t, "deleted records", deletion.Records, 2*MaxStepItems-1)
	assert.Equal(t, "deleted locks", deletion.Locks, 1)
	assert.Equal(t, "kept locks", deletion.KeptLocks, 3)
	assert.Equal(t, "prefix of the ended deletion", deletion.Prefix, "")
	assert.Equal(t, "scope of the ended deletion", deletion.Scope, "")
	for _, key := range []string{"ann@7", "ann@new", "ann@done", "ann@live", "ann@taken", "ann@lapsed"} {
		stay = append(stay, recordID(key))
	}
	for _, id := range stay {
		if j.m.View(id).State == StateAbsent {
			t.Errorf("%v is deleted, want it kept", id)
		}
	}
	assert.Equal(t, "records after the deletion", j.m.Records(), 8)
	if audit := dumpAudit(j.m); strings.Contains(strings.Join(audit, ""), "ann@") {
		t.Errorf("the audit log is %v, want it without the prefix ann@", audit)
	}

	j.must(Delete{ID: recordID("ann@taken")}, Delete{ID: recordID("ann@lapsed")})
	j.finishDeletion(j.apply(0, cmd).Count, nil)
	j.must(lockOf(recordID("ann@done"), dayMs))
	assert.Equal(t, "records after a second deletion", j.m.Records(), 5)
	assert.Equal(t, "stored bytes after a second deletion", j.m.StoredBytes(1), untouched)
}

func TestDeletionGoesOnInARestoredBackup(t *testing.T) {
	t.Parallel()
	j := level6OnDisk(t)
	for i := range MaxStepItems + 1 {
		j.must(saved(recordID(fmt.Sprint(i)), "1"))
	}
	number := j.apply(0, DeleteRecords{Tenant: 1, Scope: "orders"}).Count
	backup, restored := written(t, j.m.Snapshot()), false
	j.finishDeletion(number, func(DeletionStep) bool {
		if !restored {
			var file bytes.Buffer
			w, _ := snapshot.NewWriter(&file)
			if _, err := Rebase(w, readerOf(t, backup), j.m.Identity(), j.index, 1); err != nil {
				t.Fatalf("rebase the backup: %v", err)
			}
			if err := w.Close(); err != nil {
				t.Fatalf("close the rebased backup: %v", err)
			}
			j.m, restored = mustRestore(t, file.Bytes()), true
		}
		return false // the leader has not noticed
	})
	assert.Equal(t, "records after the deletion", j.m.Records(), 0)
	assert.Equal(t, "deleted records", j.deletion(number).Records, MaxStepItems+1)
}

func TestDeletionsOfATenantAreLimited(t *testing.T) {
	t.Parallel()
	j := level6OnDisk(t)
	for i := range MaxDeletionsOfTenant {
		j.must(DeleteRecords{1, "orders", fmt.Sprint(i)})
	}
	if r := j.apply(0, DeleteRecords{1, "orders", "more"}); r.Outcome != LimitReached || r.Limit != MaxDeletionsOfTenant {
		t.Errorf("one more gave %+v, want LimitReached with Limit %d", r, MaxDeletionsOfTenant)
	}
	j.finishDeletion(3, nil)
	if r := j.apply(0, DeleteRecords{1, "orders", "more"}); r.Outcome != Deleted || r.Count != MaxDeletionsOfTenant+1 {
		t.Errorf("after one has ended: %+v, want Deleted with Count %d", r, MaxDeletionsOfTenant+1)
	}
}

// TestDeleteRecordsIgnoresDates: the state does not know every earlier offset of the wall clocks, so a date cannot tell which
// results are older than a deletion.
func TestDeleteRecordsIgnoresDates(t *testing.T) {
	t.Parallel()
	for name, level := range map[string]uint32{"set back at level 1": 1, "set twice in a millisecond": Level6} {
		for _, body := range []string{"1", strings.Repeat("1", 2_000)} {
			j := newJournal(t)
			j.must(RaiseFeatureLevel{level, "v"}, SetWallOffset{OffsetMs: hourMs}, saved(recordID("older"), body), SetWallOffset{}, toLevel6)
			number := j.apply(0, DeleteRecords{Tenant: 1, Scope: "orders"}).Count
			j.must(lockOf(recordID("later"), dayMs), saved(recordID("later"), body))
			j.m = mustRestore(t, written(t, j.m.Snapshot()))
			j.finishDeletion(number, nil)
			assert.Equal(t, name+": state of the older result", j.m.View(recordID("older")).State, StateAbsent)
			later := j.m.View(recordID("later")).Record
			assert.Equal(t, name+": body of the later result", string(later.Body), body)
			assert.Equal(t, name+": date of the later result", later.CreatedAtMs, noon2026)
			assert.Equal(t, name+": owner of the later result", string(later.Owner), "o")
		}
	}
}

// A command counts whatever its outcome, so the state may be empty.
func TestErasedIndex(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cmd    Command
		erases bool
	}{
		{claimBy("owner", tok(1)), false},
		{Delete{ID: recordID("key")}, true},
		{Delete{ID: RecordID{Tenant: 1, Scope: "redis-12", Key: "key"}}, false},
		{Delete{ID: RecordID{Tenant: 1, Scope: "redis-cache", Key: "key"}}, true},
		{DeleteSource{Tenant: 1, PublicID: "src_1"}, true},
		{DeletionStep{Deletion: 1}, true},
	} {
		j := newJournal(t)
		j.apply(0, toLevel6)
		j.apply(0, c.cmd)
		if got := j.m.ErasedIndex() == j.m.Index(); got != c.erases {
			t.Errorf("%T erases: %v", c.cmd, got)
		}
	}
}
