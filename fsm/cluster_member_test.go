package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestAddMember meets a member on disk d, one on an unknown disk, and one that was removed.
func TestAddMember(t *testing.T) {
	t.Parallel()
	now := noon2026 + 9
	known := Member{NodeID: "known", DiskID: "d", JoinedAtMs: noon2026}
	blank := Member{NodeID: "blank", JoinedAtMs: noon2026}
	gone := Member{NodeID: "gone", DiskID: "d", JoinedAtMs: noon2026, RemovedAtMs: noon2026 + 1}
	silent, filled := known, blank
	silent.NonVoter = true
	filled.DiskID = "d"
	tests := []struct {
		name    string
		cmd     AddMember
		outcome Outcome
		existed bool
		want    Member
	}{
		{"new", AddMember{"new", "x", false}, OK, false, Member{"new", "x", false, now, 0}},
		{"new without a vote", AddMember{"new", "", true}, OK, false, Member{"new", "", true, now, 0}},
		{"the same", AddMember{"known", "d", false}, OK, true, known},
		{"vote taken", AddMember{"known", "d", true}, OK, true, silent},
		{"vote taken, disk not named", AddMember{"known", "", true}, OK, true, silent},
		{"another disk", AddMember{"known", "e", false}, Conflict, false, known},
		{"disk filled in", AddMember{"blank", "d", false}, OK, true, filled},
		{"disk still unknown", AddMember{"blank", "", false}, OK, true, blank},
		{"removed", AddMember{"gone", "d", false}, Conflict, false, gone},
		{"removed, another disk", AddMember{"gone", "e", true}, Conflict, false, gone},
		{"removed, disk not named", AddMember{"gone", "", false}, Conflict, false, gone},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			j := newJournal(t)
			j.entry(noon2026, AddMember{"known", "d", false}, AddMember{"gone", "d", false}, AddMember{NodeID: "blank"})
			j.apply(noon2026+1, RemoveMember{"gone"})
			before := j.m.Directory()
			members := dumpMembers(before.Members())
			got := j.apply(now, tt.cmd)
			wantResult(t, tt.name, got, Result{Outcome: tt.outcome, Existed: tt.existed, Member: &tt.want})
			if found := j.m.Directory().Member(tt.cmd.NodeID); found == nil || *found != tt.want {
				t.Errorf("found %+v, want %+v", found, tt.want)
			}
			if dumpMembers(before.Members()) != members {
				t.Error("a Directory handed out before has changed")
			}
		})
	}
}

func TestRemoveMember(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	j.entry(noon2026, AddMember{"a", "d", true}, AddMember{NodeID: "b"}, AddMember{NodeID: "c"})
	before := j.m.Directory()
	members := dumpMembers(before.Members())
	a := Member{"a", "d", true, noon2026, noon2026 + 1}
	unknown := Member{NodeID: "unknown", RemovedAtMs: noon2026 + 2}
	remove := func(name string, timestampMs int64, id string, existed bool, want Member) {
		t.Helper()
		got := j.apply(timestampMs, RemoveMember{id})
		wantResult(t, name, got, Result{Outcome: OK, Existed: existed, Member: &want})
		found := j.m.Directory().Member(id)
		if assert.DeepEqual(t, name+": member", found, &want) {
			assert.Equal(t, name+": removed", found.Removed(), true)
		}
	}
	remove("a member", noon2026+1, "a", true, a)
	remove("nobody", noon2026+2, "unknown", false, unknown)
	remove("again", noon2026+3, "a", false, a)
	remove("nobody again", noon2026+3, "unknown", false, unknown)
	if got := j.apply(noon2026+4, AddMember{NodeID: "unknown"}); got.Outcome != Conflict {
		t.Errorf("adding a member that was removed: %+v", got)
	}
	if dumpMembers(before.Members()) != members || before.Member("a").Removed() {
		t.Error("a Directory handed out before has changed")
	}
	wantOrder(t, j.m, "b", "c", "a", "unknown")
	if j.m.Directory().Member("nobody") != nil || j.m.Directory().Member("") != nil {
		t.Error("found a member that does not exist")
	}
}

// TestRemoveMemberAtTheBeginningOfTime: a node that is removed while the clock is 0 is removed all the same.
func TestRemoveMemberAtTheBeginningOfTime(t *testing.T) {
	t.Parallel()
	j := &journal{tb: t, m: New(testConfig())}
	j.entry(0, AddMember{NodeID: "a"}, RemoveMember{"a"})
	if x := j.m.Directory().Member("a"); x == nil || !x.Removed() {
		t.Errorf("found %+v, want it removed", x)
	}
}

func wantOrder(t *testing.T, m *Machine, ids ...string) {
	t.Helper()
	var got []string
	for _, x := range m.Directory().Members() {
		got = append(got, x.NodeID)
	}
	if !slices.Equal(got, ids) {
		t.Errorf("members are %q, want %q", got, ids)
	}
}

func TestMembersAreBounded(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	for i := range MaxMembers {
		if got := j.apply(noon2026, AddMember{NodeID: fmt.Sprint(i)}); got.Outcome != OK {
			t.Fatalf("member %d: %+v", i, got)
		}
	}
	full := Result{Outcome: LimitReached, Limit: MaxMembers}
	wantResult(t, "one above", j.apply(noon2026, AddMember{NodeID: "x"}), full)
	if got := j.apply(noon2026, AddMember{NodeID: "0", NonVoter: true}); got.Outcome != OK || !got.Existed {
		t.Errorf("an update while it is full: %+v", got)
	}
	j.apply(noon2026, RemoveMember{"7"})
	if got := j.apply(noon2026, AddMember{NodeID: "x"}); got.Outcome != OK {
		t.Errorf("in place of a removed one: %+v", got)
	}
	wantResult(t, "full again", j.apply(noon2026, AddMember{NodeID: "y"}), full)
	if restored := mustRestore(t, written(t, j.m.Snapshot())); dump(restored) != dump(j.m) {
		t.Error("a full list of members does not survive a snapshot")
	}
}

// TestRemovedMembersAreBounded: the node that was removed first is forgotten first, and can then join again.
func TestRemovedMembersAreBounded(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	for i := range MaxRemovedMembers {
		j.apply(noon2026+int64(i), RemoveMember{fmt.Sprint(i)})
	}
	j.apply(noon2026, RemoveMember{"0"})
	d := j.m.Directory()
	if d.Member("0") == nil || len(d.Members()) != MaxRemovedMembers {
		t.Fatalf("%d removed members, want all of them", len(d.Members()))
	}
	j.apply(noon2026, RemoveMember{"one above"})
	after := j.m.Directory()
	assert.Equal(t, "the member that was removed first", after.Member("0"), nil)
	assert.NotEqual(t, "the member that was removed second", after.Member("1"), nil)
	assert.Equal(t, "members", len(after.Members()), MaxRemovedMembers)
	if d.Member("0") == nil || d.Member("one above") != nil {
		t.Error("a Directory handed out before has changed")
	}
	restored := mustRestore(t, written(t, j.m.Snapshot()))
	if dump(restored) != dump(j.m) {
		t.Error("a full list of removed members does not survive a snapshot")
	}
	for _, m := range []*Machine{j.m, restored} {
		j := &journal{tb: t, m: m}
		if got := j.apply(noon2026, AddMember{NodeID: "0"}); got.Outcome != OK {
			t.Errorf("adding a member that was forgotten: %+v", got)
		}
	}
}
