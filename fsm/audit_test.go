package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var ada = Actor{Name: "ada", Role: "admin", RequestID: "req-1", Address: "192.0.2.1"}

func entriesOf(m *Machine) []AuditEntry {
	entries, _ := m.AuditLog(0, 1<<30)
	return entries
}

// TestAuditEntries: every audited command adds one entry, which names the actor, the target and exactly what changed.
func TestAuditEntries(t *testing.T) {
	t.Parallel()
	end, endText := noon2026+ttlMs+7, "2026-11-24T12:00:00.007Z"
	nowText := "2026-11-23T12:00:00.009Z"
	key := CreateKey{Tenant: 1, PublicID: "key_1", Name: "ci", Hash: [32]byte{1}, Hint: "wxyz"}
	narrow := key
	narrow.Scopes, narrow.ExpiresAtMs = ScopeRecordsRead|ScopeUsageRead, end
	type changes = []AuditChange
	tests := []struct {
		name           string
		before         []Command
		cmd            Command
		action, target string
		want           changes
	}{
		{"plan", nil, PutPlan{Plan{Name: "team", MonthlyClaims: 60, RequestsPerSecond: 5, MaxTTLMs: 7_200_000, MaxBodyBytes: 1_000}}, "plan.put", "team", changes{
			{"name", "", "team"}, {"monthlyClaims", "", "60"}, {"requestsPerSecond", "", "5"}, {"maxTtlSeconds", "", "7200"},
			{"maxBodyBytes", "", "1000"}, {"monthlyEvents", "", "0"}, {"holdEvents", "", "false"}, {"eventRetentionMs", "", "0"},
			{"payloadRetentionMs", "", "0"}, {"maxStoredBytes", "", "0"},
		}},
		{"plan changed", nil, PutPlan{Plan{Name: StarterPlan, MonthlyClaims: 10_000, RequestsPerSecond: 21, MaxTTLMs: 7 * ttlMs}}, "plan.put", StarterPlan, changes{
			{"requestsPerSecond", "20", "21"}, {"maxBodyBytes", "65536", "0"},
		}},
		{"plan deleted", []Command{PutPlan{Plan{Name: "team"}}}, DeletePlan{"team"}, "plan.delete", "team", changes{
			{"name", "team", ""}, {"monthlyClaims", "0", ""}, {"requestsPerSecond", "0", ""}, {"maxTtlSeconds", "0", ""},
			{"maxBodyBytes", "0", ""}, {"monthlyEvents", "0", ""}, {"holdEvents", "false", ""}, {"eventRetentionMs", "0", ""},
			{"payloadRetentionMs", "0", ""}, {"maxStoredBytes", "0", ""},
		}},
		{"tenant", nil, CreateTenant{PublicID: "ten_2", Slug: "umbrella", Name: "U"}, "tenant.create", "ten_2", changes{
			{"slug", "", "umbrella"}, {"name", "", "U"}, {"plan", "", UnlimitedPlan}, {"status", "", "active"},
			{"monthlyClaims", "", "0"}, {"payloadPolicy", "", "metadata_only"},
		}},
		{"tenant with a plan", nil, CreateTenant{PublicID: "ten_2", Slug: "u", Plan: StarterPlan, MonthlyClaims: 9},
			"tenant.create", "ten_2", changes{
				{"slug", "", "u"}, {"plan", "", StarterPlan}, {"status", "", "active"}, {"monthlyClaims", "", "9"},
				{"payloadPolicy", "", "metadata_only"},
			}},
		{"tenant renamed", nil, UpdateTenant{Tenant: 1, SetName: true, Name: "New", MonthlyClaims: 5}, "tenant.update", "ten_1",
			changes{{"name", "Acme", "New"}}},
		{"tenant changed", nil, UpdateTenant{
			Tenant: 1, SetMonthlyClaims: true, MonthlyClaims: 5, SetPlan: true, Plan: StarterPlan, SetSuspended: true, Suspended: true,
		}, "tenant.update", "ten_1", changes{
			{"plan", UnlimitedPlan, StarterPlan}, {"status", "active", "suspended"}, {"monthlyClaims", "0", "5"},
		}},
		{"tenant active again", []Command{UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}},
			UpdateTenant{Tenant: 1, SetSuspended: true}, "tenant.update", "ten_1", changes{{"status", "suspended", "active"}}},
		{"key", nil, key, "key.create", "key_1", changes{
			{"tenant", "", "ten_1"}, {"name", "", "ci"}, {"hint", "", "wxyz"}, {"scopes", "", "all"},
		}},
		{"key for less", nil, narrow, "key.create", "key_1", changes{
			{"tenant", "", "ten_1"}, {"name", "", "ci"}, {"hint", "", "wxyz"}, {"scopes", "", "records:read usage:read"},
			{"expiresAt", "", endText},
		}},
		{"link used", nil, UseLink{"lnk_1", 1, "anna", noon2026 + 300_000}, "link.use", "lnk_1", changes{
			{"name", "", "anna"}, {"tenant", "", "ten_1"}, {"endsAt", "", instantText(noon2026 + 300_000)},
		}},
		{"key revoked", []Command{key}, RevokeKey{Tenant: 1, PublicID: "key_1"}, "key.revoke", "key_1",
			changes{{"revokedAt", "", nowText}}},
		{"member removed", []Command{AddMember{NodeID: "n", DiskID: "d"}}, RemoveMember{"n"}, "member.remove", "n",
			changes{{"removedAt", "", nowText}}},
		{"unknown node removed", nil, RemoveMember{"n"}, "member.remove", "n",
			changes{{"nonVoter", "", "false"}, {"removedAt", "", nowText}}},
		{"member", nil, AddMember{"n", "d", true}, "member.add", "n", changes{
			{"nonVoter", "", "true"}, {"diskId", "", "d"}, {"joinedAt", "", nowText},
		}},
		{"member changed", []Command{AddMember{NodeID: "n"}}, AddMember{"n", "d", true}, "member.add", "n", changes{
			{"nonVoter", "false", "true"}, {"diskId", "", "d"},
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for _, wrapped := range []bool{true, false} {
				j := newJournal(t)
				j.entry(noon2026, tt.before...)
				cmd, by := tt.cmd, clusterActor
				if wrapped && commands[cmd.commandType()].byActor {
					cmd, by = Audited{ada, cmd}, ada
				}
				total := len(entriesOf(j.m))
				wantBare(t, j.m, noon2026+9, cmd)
				j.apply(noon2026+9, cmd)
				got := entriesOf(j.m)
				if len(got) != total+1 {
					t.Fatalf("%d new entries", len(got)-total)
				}
				about := ""
				switch kind, _, _ := strings.Cut(tt.action, "."); kind {
				case "tenant":
					about = tt.target
				case "key", "link":
					about = "ten_1"
				}
				want := AuditEntry{
					Seq: uint64(total + 1), Index: j.index, AtMs: noon2026 + 9, By: by, Tenant: about, Action: tt.action, Target: tt.target,
					Changes: tt.want, Hash: got[total].Hash,
				}
				if !reflect.DeepEqual(got[total], want) {
					t.Errorf("entry is\n%+v, want\n%+v", got[total], want)
				}
				j.apply(noon2026+10, cmd) // changes nothing, or is refused
				if n := len(entriesOf(j.m)); n != total+1 {
					t.Errorf("%d entries about nothing", n-total-1)
				}
			}
		})
	}
}

// wantBare wants the result of an audited command to be that of the command alone.
func wantBare(t *testing.T, m *Machine, timestampMs int64, cmd Command) {
	t.Helper()
	audited, ok := cmd.(Audited)
	if !ok {
		return
	}
	var results [2]Result
	for i, cmd := range []Command{audited, audited.Command} {
		j := &journal{tb: t, m: mustRestore(t, written(t, m.Snapshot()))}
		results[i] = j.apply(timestampMs, cmd)
	}
	wantResult(t, "audited", results[0], results[1])
}

func TestAuditOfTheLevel(t *testing.T) {
	t.Parallel()
	j := &journal{tb: t, m: New(testConfig())}
	j.entry(noon2026, Init{ClusterID: "clu_1"}, RaiseFeatureLevel{1, "v2"}, RaiseFeatureLevel{2, "v2"}, RaiseFeatureLevel{2, "v3"},
		RaiseFeatureLevel{1, "v1"})
	got := entriesOf(j.m)
	want := AuditEntry{
		Seq: 1, Index: 1, AtMs: noon2026, By: Actor{Name: "cluster", Role: "cluster"}, Action: "cluster.raise-feature-level",
		Target: "clu_1", Changes: []AuditChange{{"featureLevel", "1", "2"}, {"version", "", "v2"}},
	}
	want.Hash = sha256.Sum256(slices.Concat(make([]byte, 32), appendAuditEntry(nil, &want)))
	if len(got) != 1 || !reflect.DeepEqual(got[0], want) {
		t.Errorf("entries are\n%+v, want\n%+v", got, want)
	}
}

// TestNoAuditOfWhatChangesNothing: refused commands, and those without an effect, add no entry.
func TestNoAuditOfWhatChangesNothing(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.entry(noon2026, Init{ClusterID: "clu_1"}, CreateKey{Tenant: 1, PublicID: "key_1", Hash: [32]byte{1}},
		AddMember{"n", "d", false}, AddMember{"gone", "d", false}, RemoveMember{"gone"})
	total := len(entriesOf(j.m))
	for _, cmd := range []Command{
		PutPlan{Plan{Name: UnlimitedPlan, MonthlyClaims: 4}}, PutPlan{*starterPlan()}, DeletePlan{UnlimitedPlan},
		DeletePlan{StarterPlan}, DeletePlan{"nothing"},
		CreateTenant{PublicID: "ten_1", Slug: "x"}, CreateTenant{PublicID: "ten_2", Slug: "x", Plan: "nothing"},
		UpdateTenant{Tenant: 1}, UpdateTenant{Tenant: 1, SetName: true, Name: "Acme", SetPlan: true, SetSuspended: true},
		UpdateTenant{Tenant: 2, SetName: true}, UpdateTenant{Tenant: 1, SetPlan: true, Plan: "nothing"},
		CreateKey{Tenant: 1, PublicID: "key_1"}, CreateKey{Tenant: 9, PublicID: "key_9"},
		RevokeKey{Tenant: 1, PublicID: "key_9"}, RemoveMember{"gone"},
	} {
		j.apply(noon2026+1, Audited{ada, cmd})
		j.apply(noon2026+1, cmd)
	}
	for _, cmd := range []Command{
		AddMember{"n", "d", false}, AddMember{"n", "e", false}, AddMember{NodeID: "gone"}, Init{ClusterID: "clu_2"},
		StartTerm{GraceMs: 1}, RaiseFeatureLevel{1, "v"}, claimBy("a", tok(1)), completeWith(tok(1), `1`),
		RecordUsage{[]TenantCount{{1, MeterClaims, 1}}, []KeyUse{{1, "key_1", noon2026}}},
	} {
		j.apply(noon2026+1, cmd)
	}
	if got := entriesOf(j.m)[total:]; len(got) != 0 {
		t.Errorf("%+v", got)
	}
}

// TestAuditOfRecords: what an admin changes is in the log, without its body. What changes nothing, and what clients do, is not.
func TestAuditOfRecords(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	done := Complete{ID: recordID("k"), Status: 201, Headers: []byte("{}"), Body: []byte(`"secret"`), TTLMs: 60_000}
	other := done
	other.Body = []byte("2")
	total := len(entriesOf(j.m))
	for _, cmd := range []Command{done, done, other, Delete{ID: done.ID}, Delete{ID: done.ID}} {
		wantBare(t, j.m, noon2026+1, Audited{ada, cmd})
		j.apply(noon2026+1, Audited{ada, cmd})
	}
	j.apply(noon2026+2, done)
	j.apply(noon2026+2, Delete{ID: done.ID})
	got := entriesOf(j.m)[total:]
	if len(got) != 2 {
		t.Fatalf("%d entries: %+v", len(got), got)
	}
	for i, want := range []AuditEntry{
		{Action: "record.complete", Changes: []AuditChange{{"scope", "", done.ID.Scope}, {"key", "", "k"}, {"status", "", "201"}}},
		{Action: "record.delete", Changes: []AuditChange{{"scope", done.ID.Scope, ""}, {"key", "k", ""}}},
	} {
		e := got[i]
		assert.Equal(t, want.Action+": actor", e.By, ada)
		assert.Equal(t, want.Action+": tenant", e.Tenant, "ten_1")
		assert.Equal(t, want.Action+": target", e.Target, "ten_1")
		assert.Equal(t, want.Action+": action", e.Action, want.Action)
		assert.DeepEqual(t, want.Action+": changes", e.Changes, want.Changes)
	}
}

func TestAuditLogPages(t *testing.T) {
	t.Parallel()
	m := governed(t).m
	all := entriesOf(m)
	n := uint64(len(all))
	if n < 10 {
		t.Fatalf("only %d entries", n)
	}
	for _, tt := range []struct {
		after    uint64
		limit    int
		from, to uint64
	}{
		{0, 3, 0, 3}, {3, 3, 3, 6}, {n - 2, 5, n - 2, n}, {n, 5, 0, 0}, {n + 7, 5, 0, 0}, {1 << 63, 5, 0, 0}, {0, 0, 0, 0},
		{0, -1, 0, 0}, {0, int(n), 0, n},
	} {
		got, total := m.AuditLog(tt.after, tt.limit)
		want := all[tt.from:tt.to]
		what := fmt.Sprintf("%d after %d", tt.limit, tt.after)
		assert.Equal(t, what+": total", total, n)
		if assert.Equal(t, what+": number of entries", len(got), len(want)) && len(got) > 0 {
			assert.DeepEqual(t, what+": entries", got, want)
		}
	}
}

// auditSection is where the audit log stands among the sections of a snapshot.
const auditSection = int(sectionAudit) - 1

// TestAuditChain: Restore, Inspect and Rebase notice every changed byte of the audit log, and every missing entry
// except the last ones. The last hash shows those, if somebody keeps it elsewhere.
func TestAuditChain(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	good := sectionsOf(t, governed(t).m)
	entries := good[auditSection].records
	n := len(entries)
	refused := func(what string, records [][]byte) {
		t.Helper()
		changed := slices.Clone(good)
		changed[auditSection].records = records
		file := assembled(t, changed)
		_, restored := restore(file)
		_, inspected := inspect(file)
		_, _, rebased := rebased(file, testIdentity(), 1, 1)
		for _, err := range []error{restored, inspected, rebased} {
			if !errors.Is(err, ErrMalformed) {
				t.Fatalf("%s: %v, want ErrMalformed", what, err)
			}
		}
	}
	for i, entry := range entries {
		for at := range entry {
			records := slices.Clone(entries)
			records[i] = bytes.Clone(entry)
			records[i][at] ^= 0x01
			refused(fmt.Sprintf("entry %d, byte %d changed", i+1, at), records)
		}
		if i < n-1 {
			refused(fmt.Sprintf("without entry %d", i+1), slices.Delete(slices.Clone(entries), i, i+1))
			swapped := slices.Clone(entries)
			swapped[i], swapped[i+1] = swapped[i+1], swapped[i]
			refused(fmt.Sprintf("entry %d behind the next", i+1), swapped)
		}
		refused(fmt.Sprintf("entry %d twice", i+1), slices.Insert(slices.Clone(entries), i, entry))
		refused(fmt.Sprintf("entry %d empty", i+1), append(slices.Clone(entries[:i]), nil))
		refused(fmt.Sprintf("entry %d cut short", i+1), append(slices.Clone(entries[:i]), entry[:len(entry)-1]))
		refused(fmt.Sprintf("entry %d too long", i+1), append(slices.Clone(entries[:i]), append(bytes.Clone(entry), 0)))
	}
	refused("an entry forged with a hash of its own", forged(entries))
	refused("an entry with a number left out", append(slices.Clone(entries), following(entries[n-1], uint64(n+2))))
	refused("an entry with the last number again", append(slices.Clone(entries), following(entries[n-1], uint64(n))))
	for i := range n {
		changed := slices.Clone(good)
		changed[auditSection].records = entries[:i]
		m := mustRestore(t, assembled(t, changed))
		if _, total := m.AuditLog(0, 0); total != uint64(i) || m.audit.last == [32]byte(entries[n-1][len(entries[n-1])-32:]) {
			t.Errorf("without the last %d entries: %d left, or the last hash is the same", n-i, total)
		}
	}
}

// following is an entry of any number whose hash is right behind the last one.
func following(last []byte, seq uint64) []byte {
	b := appendAuditEntry(nil, &AuditEntry{Seq: seq, By: ada, Action: "plan.put", Target: "team"})
	hash := chainHash([32]byte(last[len(last)-32:]), b)
	return append(b, hash[:]...)
}

// forged changes an entry and makes its hash right; that of the next one then is not.
func forged(entries [][]byte) [][]byte {
	records := slices.Clone(entries)
	e, err := decodeAuditEntry(records[4])
	if err != nil {
		panic(err)
	}
	e.By.Name = "mallory"
	previous := [32]byte(records[3][len(records[3])-32:])
	b := appendAuditEntry(nil, &e)
	hash := chainHash(previous, b)
	records[4] = append(b, hash[:]...)
	return records
}

// The chain goes on after a restart as if there had been none.
func TestAuditChainGoesOnAfterRestore(t *testing.T) {
	t.Parallel()
	original := governed(t)
	restored := &journal{tb: t, m: mustRestore(t, written(t, original.m.Snapshot())), index: original.index}
	for i := range 5 {
		for _, j := range []*journal{original, restored} {
			j.apply(0, Audited{ada, PutPlan{Plan{Name: "team", MonthlyClaims: int64(100 + i)}}})
		}
	}
	if a, b := dump(original.m), dump(restored.m); a != b {
		t.Errorf("restored\n%s\nwant\n%s", diff(b, a), diff(a, b))
	}
	last := [32]byte{}
	for _, e := range entriesOf(restored.m) {
		if want := sha256.Sum256(slices.Concat(last[:], appendAuditEntry(nil, &e))); e.Hash != want {
			t.Fatalf("entry %d does not follow from the one before", e.Seq)
		}
		last = e.Hash
	}
}

// TestAuditHoldsNoSecrets: no entry contains the hash secret, or a key's hash.
func TestAuditHoldsNoSecrets(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	secret := [32]byte([]byte("the secret of all the keys, 32 b"))
	hash := [32]byte([]byte("the hash of one of the api keys."))
	create := CreateKey{Tenant: 1, PublicID: "key_1", Hash: hash, Scopes: 1, ExpiresAtMs: noon2026 + 1}
	j.entry(noon2026, Init{ClusterID: "clu_1", KeyHashSecret: secret}, Audited{ada, create},
		Audited{ada, RevokeKey{Tenant: 1, PublicID: "key_1"}}, RecordUsage{Uses: []KeyUse{{1, "key_1", noon2026}}})
	if n := len(j.m.audit.entries); n != 3 {
		t.Fatalf("%d entries, want 3", n)
	}
	for i, e := range entriesOf(j.m) {
		b, text := j.m.audit.entries[i], fmt.Sprintf("%+v %x", e, e)
		for _, s := range [][32]byte{secret, hash} {
			for _, form := range []string{string(s[:]), string(s[:8]), fmt.Sprintf("%x", s), fmt.Sprint(s)} {
				if bytes.Contains(b, []byte(form)) || strings.Contains(text, form) {
					t.Errorf("entry %d holds %q", e.Seq, form)
				}
			}
		}
	}
}

// TestLargestAuditEntries: the largest possible entry can be decoded.
func TestLargestAuditEntries(t *testing.T) {
	t.Parallel()
	s := strings.Repeat("\xff", MaxNameBytes)
	slug, node := s[:MaxSlugBytes], s[:MaxNodeIDBytes]
	by := Actor{s, s, s, s}
	j := &journal{tb: t, m: New(testConfig())}
	j.entry(MaxTimestampMs, Init{ClusterID: s}, RaiseFeatureLevel{laterLevel, s})
	for _, cmd := range []Command{
		PutPlan{Plan{slug, MaxMonthlyClaims, MaxRequestsPerSecond, MaxTTLMs, MaxBodyBytes, MaxMonthlyClaims, true, MaxRetentionMs, MaxRetentionMs, MaxMonthlyClaims, 0, 0}},
		CreateTenant{s, slug, s, 1<<63 - 1, slug, false, 0},
		CreateKey{1, s, s, [32]byte{1}, s, AllScopes, MaxTimestampMs},
		RevokeKey{1, s},
		UpdateTenant{1, true, "", true, 0, true, "", true, true, true, PayloadRedacted, false, false},
		DeletePlan{slug},
		RemoveMember{node},
	} {
		before := len(entriesOf(j.m))
		j.apply(MaxTimestampMs, Audited{by, cmd})
		if n := len(entriesOf(j.m)); n != before+1 {
			t.Errorf("%T: %d entries", cmd, n-before)
		}
	}
	j.apply(MaxTimestampMs, AddMember{"x", s[:MaxDiskIDBytes], true})
	if m := mustRestore(t, written(t, j.m.Snapshot())); dump(m) != dump(j.m) {
		t.Error("the largest entries do not survive a snapshot")
	}
}

// TestAuditOfEvictedKeys: the entry about a new key names the key that it replaced.
func TestAuditOfEvictedKeys(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	create := func(i int) AuditEntry {
		t.Helper()
		r := j.apply(noon2026, Audited{ada, CreateKey{Tenant: 1, PublicID: fmt.Sprint("key_", i), Hash: [32]byte{byte(i), 1}}})
		entries := entriesOf(j.m)
		last := entries[len(entries)-1]
		id := fmt.Sprint("key_", i)
		assert.MustEqual(t, id+": outcome", r.Outcome, KeyCreated)
		assert.MustEqual(t, id+": audited action", last.Action, "key.create")
		assert.MustEqual(t, id+": audited target", last.Target, id)
		assert.MustEqual(t, id+": audited actor", last.By, ada)
		return last
	}
	plain := create(0).Changes
	for i := 1; i < MaxKeysPerTenant; i++ {
		if got := create(i).Changes; !reflect.DeepEqual(got, plain) {
			t.Fatalf("with room left: %+v, want %+v", got, plain)
		}
	}
	j.apply(noon2026, RevokeKey{Tenant: 1, PublicID: "key_7"})
	want := append(plain, AuditChange{Member: "evictedKey", Before: "key_7"})
	if got := create(MaxKeysPerTenant).Changes; !reflect.DeepEqual(got, want) {
		t.Errorf("in place of a revoked key: %+v, want %+v", got, want)
	}
	if restored := mustRestore(t, written(t, j.m.Snapshot())); dump(restored) != dump(j.m) {
		t.Error("it does not survive a snapshot")
	}
}

// auditBytes is what the audit log takes.
func auditBytes(m *Machine) (bytes int) {
	for _, e := range m.audit.entries {
		bytes += len(e)
	}
	return bytes
}

// TestTenantsCannotFillTheAuditLog: a tenant's own keys may add only so much to the audit log on a day, because entries
// are never removed. Changes of events may use half of it. Keys can always be revoked, and administrators have no
// limit.
func TestTenantsCannotFillTheAuditLog(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, SetWallOffset{OffsetMs: 3_600_000}) // the cluster was down for an hour
	own := Actor{Name: "key_1", Role: "tenant", RequestID: "0123456789abcdef0123456789abcdef", Address: "192.0.2.1"}
	j.apply(noon2026, anEvent("e"))
	ids := []EventID{eventBySeq(j.m, 1).ID}
	inTurn := func(by Actor, atMs int64, times int) (last Result) {
		for i := range times {
			j.apply(atMs, Audited{by, IgnoreEvents{Tenant: 1, Events: ids}})
			last = j.apply(atMs, Audited{by, ReplayEvents{Tenant: 1, Events: ids, Nonce: fmt.Sprint(i)}})
		}
		return last
	}
	before := auditBytes(j.m)
	last := inTurn(own, noon2026, 5_000)
	t.Logf("10000 changes added %d bytes in %d entries", auditBytes(j.m)-before, len(j.m.audit.entries))
	if added := auditBytes(j.m) - before; added > 300<<10 {
		t.Errorf("one key added %d bytes to the audit log in a day", added)
	}
	if midnight := DayOf(noon2026) + 1; last.ResetAtMs != midnight.StartMs() {
		t.Errorf("the last change: %+v", last)
	}
	j.m = mustRestore(t, written(t, j.m.Snapshot())) // which also verifies the chain
	if r := inTurn(own, noon2026, 1); r.Outcome == EventsChanged {
		t.Error("a restart has lifted the limit")
	}
	create := CreateKey{Tenant: 1, PublicID: "key_2", Hash: [32]byte{2}}
	if r := j.apply(noon2026, Audited{own, create}); r.Outcome != KeyCreated {
		t.Errorf("events leave nothing for keys: %+v", r)
	}
	rename := func(i int) Result {
		return j.apply(noon2026, Audited{own, UpdateTenant{Tenant: 1, SetName: true, Name: fmt.Sprint("n", i)}})
	}
	for i := range 5_000 {
		if last = rename(i); last.Outcome != OK {
			break
		}
	}
	if added := auditBytes(j.m) - before; last.Outcome == OK || added > 600<<10 {
		t.Errorf("%d bytes were added in a day, the last time with %+v", added, last)
	}
	if r := j.apply(noon2026, Audited{own, RevokeKey{Tenant: 1, PublicID: "key_2"}}); r.Outcome != OK {
		t.Errorf("a key cannot be revoked: %+v", r)
	}
	if r := inTurn(goldenBy, noon2026, 1); r.Outcome != EventsChanged {
		t.Errorf("an admin is refused: %+v", r)
	}
	if r := inTurn(own, noon2026+dayMs, 1); r.Outcome != EventsChanged {
		t.Errorf("refused on the next day: %+v", r)
	}
}

// TestChainHash follows a log's chain from outside.
func TestChainHash(t *testing.T) {
	var log auditLog
	log.append(AuditEntry{Index: 7, AtMs: noon2026, By: clusterActor, Action: "member.add", Target: "node1",
		Changes: []AuditChange{{"diskId", "", "d1"}}})
	log.append(AuditEntry{Index: 9, AtMs: noon2026 + 1, By: Actor{"admin", "admin", "req_1", "127.0.0.1"},
		Action: "tenant.update", Target: "ten_1", Changes: []AuditChange{{"name", "Ä", ""}, {"plan", "a", "b"}}})
	m := New(testConfig())
	m.audit = log
	entries, total := m.AuditLog(0, 10)
	if len(entries) != 2 || total != 2 {
		t.Fatalf("got %d of %d entries", len(entries), total)
	}
	var previous [32]byte
	for _, e := range entries {
		hash, err := e.ChainHash(previous)
		if err != nil || hash != e.Hash {
			t.Errorf("entry %d: got %x, %v, want %x", e.Seq, hash, err, e.Hash)
		}
		previous = hash
	}
	if previous != log.last {
		t.Error("the chain does not end with the log's last hash")
	}
}

func TestChainHashTellsOfEveryPart(t *testing.T) {
	good := func() AuditEntry {
		return AuditEntry{Seq: 1, Index: 2, AtMs: noon2026, By: Actor{"n", "r", "q", "a"}, Action: "act", Target: "t",
			Changes: []AuditChange{{"m", "b", "a"}}}
	}
	e := good()
	want, err := e.ChainHash([32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*AuditEntry){
		"seq":        func(e *AuditEntry) { e.Seq++ },
		"index":      func(e *AuditEntry) { e.Index++ },
		"instant":    func(e *AuditEntry) { e.AtMs++ },
		"actor":      func(e *AuditEntry) { e.By.Name = "x" },
		"role":       func(e *AuditEntry) { e.By.Role = "x" },
		"request id": func(e *AuditEntry) { e.By.RequestID = "" },
		"address":    func(e *AuditEntry) { e.By.Address = "x" },
		"tenant":     func(e *AuditEntry) { e.Tenant = "x" },
		"action":     func(e *AuditEntry) { e.Action = "x" },
		"target":     func(e *AuditEntry) { e.Target = "" },
		"member":     func(e *AuditEntry) { e.Changes[0].Member = "x" },
		"before":     func(e *AuditEntry) { e.Changes[0].Before = "" },
		"after":      func(e *AuditEntry) { e.Changes[0].After = "x" },
		"no changes": func(e *AuditEntry) { e.Changes = nil },
		"moved text": func(e *AuditEntry) { e.Action, e.Target = "actt", "" },
	} {
		e := good()
		change(&e)
		if hash, err := e.ChainHash([32]byte{}); err != nil || hash == want {
			t.Errorf("%s: changing it changes nothing, or fails: %v", name, err)
		}
	}
	if hash, err := e.ChainHash([32]byte{1}); err != nil || hash == want {
		t.Errorf("the entry before has no part in it: %v", err)
	}
	e.Hash[0]++
	if hash, err := e.ChainHash([32]byte{}); err != nil || hash != want {
		t.Errorf("its own hash has a part in it: %v", err)
	}
}

func TestChainHashKeepsBounds(t *testing.T) {
	for name, change := range map[string]func(*AuditEntry){
		"no actor":         func(e *AuditEntry) { e.By.Name = "" },
		"no action":        func(e *AuditEntry) { e.Action = "" },
		"negative instant": func(e *AuditEntry) { e.AtMs = -1 },
		"long target":      func(e *AuditEntry) { e.Target = strings.Repeat("x", MaxNameBytes+1) },
		"long value": func(e *AuditEntry) {
			e.Changes = []AuditChange{{"m", strings.Repeat("x", maxAuditValueBytes+1), ""}}
		},
		"many changes": func(e *AuditEntry) {
			for range maxAuditChanges + 1 {
				e.Changes = append(e.Changes, AuditChange{"m", "", ""})
			}
		},
	} {
		e := AuditEntry{Seq: 1, By: clusterActor, Action: "a"}
		change(&e)
		if _, err := e.ChainHash([32]byte{}); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}

func byKey(key string, c Command) Command { return Audited{Actor{Name: key, Role: TenantRole}, c} }

// hourlyJournal has the source src_7, and stands at the beginning of an hour.
func hourlyJournal(t *testing.T, state func(testing.TB) *journal) *journal {
	j := state(t)
	j.apply(j.m.ClockMs()+hourMs-j.m.wallMs()%hourMs, toLevel9)
	return j
}

// restartListener creates a temporary destination with an API key, and removes it.
func restartListener(j *journal, key string) Result {
	put := aTemporary(fmt.Sprint("n", j.m.index))
	put.Source.Parent = "src_7"
	r := j.apply(0, byKey(key, put))
	j.apply(0, RemoveTemporary{1, put.Source.PublicID})
	return r
}

var aTest = AuditTest{Tenant: 1, PublicID: "src_7", ProviderID: "test_own_1", RawType: "invoice.paid"}

func TestListenersAndTestsAreAuditedOnceAnHour(t *testing.T) {
	t.Parallel()
	j := hourlyJournal(t, atLevel10)
	wantEntries := func(what string, want uint64, do func() Result) {
		t.Helper()
		before := j.m.audit.total
		if r := do(); r.Outcome != OK {
			t.Errorf("%s: got %v, want OK", what, r.Outcome)
		}
		if got := j.m.audit.total - before; got != want {
			t.Errorf("%s: got %d new entries, want %d", what, got, want)
		}
	}
	listen := func(key string) func() Result { return func() Result { return restartListener(j, key) } }
	test := func(key string, c AuditTest) func() Result { return func() Result { return j.apply(0, byKey(key, c)) } }
	ofOtherSource := aTest
	ofOtherSource.PublicID = "src_1"

	wantEntries("the first listener", 1, listen("key_a"))
	wantEntries("its restart", 0, listen("key_a"))
	wantEntries("a listener with another key", 1, listen("key_b"))
	wantEntries("the first test", 1, test("key_a", aTest))
	wantEntries("the second test", 0, test("key_a", aTest))
	wantEntries("a test of another source", 1, test("key_a", ofOtherSource))

	j.m = mustRestore(t, written(t, j.m.Snapshot()))
	wantEntries("a restart after a snapshot", 0, listen("key_a"))
	wantEntries("a test after a snapshot", 0, test("key_a", aTest))

	j.m.replaceAuditLog("ten_other")
	wantEntries("a restart after the log was replaced", 0, listen("key_a"))

	j.apply(j.m.ClockMs()+hourMs, toLevel10)
	wantEntries("a restart in the next hour", 1, listen("key_a"))
	wantEntries("a test in the next hour", 1, test("key_a", aTest))
}

func TestCrashLoopOfListenersUsesTheAuditBudgetOnlyBelowLevel10(t *testing.T) {
	t.Parallel()
	j := hourlyJournal(t, atLevel9)
	for restarts := 0; restartListener(j, "key_a").Outcome != AuditBytesExceeded; restarts++ {
		if restarts == 10_000 {
			t.Fatal("at level 9, listeners do not use up the budget")
		}
	}

	j.apply(0, toLevel10)
	spent := j.m.usage.of(1).auditBytes
	if r := restartListener(j, "key_b"); r.Outcome != OK {
		t.Errorf("a listener without a budget: got %v, want OK", r.Outcome)
	}
	if r := j.apply(0, byKey("key_b", aTest)); r.Outcome != OK {
		t.Errorf("a test without a budget: got %v, want OK", r.Outcome)
	}
	if got := j.m.usage.of(1).auditBytes; got != spent {
		t.Errorf("got %d bytes of the budget used, want %d", got, spent)
	}
}

func TestWebhooksWriteImpliesTheLesserScopes(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		has, wanted Scopes
		allows      bool
	}{
		{ScopeWebhooksWrite, ScopeWebhooksRead | ScopeWebhooksListen, true},
		{0, ScopeWebhooksListen, true},
		{ScopeWebhooksRead | ScopeWebhooksListen, ScopeWebhooksWrite, false},
		{ScopeWebhooksRead, ScopeWebhooksListen, false},
		{ScopeWebhooksListen, ScopeWebhooksRead, false},
		{ScopeEventsRead | ScopeAdminTenant, ScopeWebhooksRead, false},
	} {
		if got := tc.has.Allows(tc.wanted); got != tc.allows {
			t.Errorf("%q allows %q: got %t, want %t", tc.has, tc.wanted, got, tc.allows)
		}
	}
}

func TestAuditOfADeletedLock(t *testing.T) {
	t.Parallel()
	id := recordID("k")
	claim := Claim{ID: id, Owner: "a", Token: tok(1), LeaseMs: leaseMs, TTLMs: dayMs}
	for _, c := range []struct {
		level uint32
		state State
		want  []AuditChange // after the scope and the key
	}{
		{Level17, StateLapsed, []AuditChange{}},
		{Level18, StateLapsed, []AuditChange{{"lock", "lapsed", "released"}}},
		{Level18, StateLocked, []AuditChange{{"lock", "locked", "released"}}},
		{Level18, StateCompleted, []AuditChange{}},
	} {
		j := newJournal(t)
		j.apply(noon2026, RaiseFeatureLevel{Level: c.level, Version: "0.18.0"})
		j.apply(noon2026, claim)
		atMs := int64(noon2026)
		switch c.state {
		case StateLapsed:
			atMs += leaseMs
		case StateCompleted:
			j.apply(atMs, Complete{ID: id, Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: dayMs})
		}
		j.apply(atMs, Audited{ada, Delete{ID: id, IfState: c.state}})

		entries := entriesOf(j.m)
		last := entries[len(entries)-1]
		assert.MustEqual(t, "action", last.Action, "record.delete")
		assert.DeepEqual(t, fmt.Sprintf("changes of a %s record at level %d", c.state, c.level), last.Changes[2:], c.want)
	}
}
