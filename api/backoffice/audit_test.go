package backoffice

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestWordsAboutChanges(t *testing.T) {
	t.Parallel()
	entry := func(action, target, name string, changes ...string) *types.AuditEntry {
		e := &types.AuditEntry{Action: action, Target: target, TargetName: name}
		for i := 0; i < len(changes); i += 3 {
			e.Changes = append(e.Changes, types.AuditChange{Member: changes[i], Before: changes[i+1], After: changes[i+2]})
		}
		return e
	}
	for _, c := range []struct {
		e    *types.AuditEntry
		want change
	}{
		{entry("tenant.update", "ten_1", "shop", "plan", "silver", "gold"), change{"Moved tenant", "shop", "from silver to gold", ""}},
		{entry("tenant.update", "ten_1", "shop", "name", "A", "B", "status", "active", "suspended"),
			change{"Changed tenant", "shop", "", "name: A → B, status: active → suspended"}},
		{entry("key.create", "key_1", "", "name", "", "ci", "hint", "", "x7Fq"), change{"Created key", "ci", "…x7Fq of shop", ""}},
		{entry("key.revoke", "key_1", "ci", "revokedAt", "", "now"), change{"Revoked key", "ci", "of shop", ""}},
		{entry("source.delete", "src_1", "", "provider", "adyen", "", "name", "eu", ""), change{"Deleted source", "adyen / eu", "of shop", ""}},
		{entry("source.update", "src_1", "stripe/default", "disabled", "false", "true"), change{"Disabled source", "stripe", "of shop", ""}},
		{entry("destination.delete", "dst_1", "", "provider", "adyen", "", "name", "eu", "", "destination", "crm", ""),
			change{"Deleted destination", "adyen / eu → crm", "of shop", ""}},
		{entry("destination.update", "dst_1", "stripe/default/crm", "disabled", "false", "true"), change{"Disabled destination", "stripe → crm", "of shop", ""}},
		{entry("event.replay", "evt_1", "", "events", "", "1"), change{"Replayed", "1 event", "of shop", ""}},
		{entry("event.forget", "evt_1", "", "events", "", "1"), change{"Allowed a resend of event", "evt_1", "of shop", ""}},
		{entry("event.ignore", "evt_1", "", "events", "", "12"), change{"Ignored", "12 events", "of shop", ""}},
		{entry("record.delete", "ten_1", "shop", "scope", "orders", "", "key", "7", "", "lock", "locked", "released"),
			change{"Released the active lock of record", "orders / 7", "of shop", ""}},
		{entry("record.delete", "ten_1", "shop", "scope", "orders", "", "key", "7", ""), change{"Deleted record", "orders / 7", "of shop", ""}},
		{entry("records.release", "ten_1", "shop", "scope", "", "orders", "locks", "", "12"),
			change{"Released 12 lapsed locks in scope", "orders", "of shop", ""}},
		{entry("plan.put", "gold", "", "monthlyClaims", "1", "2"), change{"Changed plan", "gold", "", "monthlyClaims: 1 → 2"}},
		{entry("member.admit", "node0", "", "admittedAt", "", "now"), change{"Added node", "node0", "", ""}},
		{entry("member.retire", "node0", "", "retiredAt", "", "now"), change{"Removed node", "node0", "", ""}},
		{entry("member.remove", "node0", "", "removedAt", "", "now"), change{"Removed node", "node0", "", ""}},
	} {
		if got := sayChange(c.e, "shop"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.e.Action, got, c.want)
		}
	}
	if cell("=1+1") != "'=1+1" || cell("a=1") != "a=1" {
		t.Error("a spreadsheet may take a name for a formula")
	}
}

func TestAuditOfATestShowsOnlyItsEvent(t *testing.T) {
	t.Parallel()
	got := sayChange(&types.AuditEntry{Action: "destination.test", Changes: []types.AuditChange{
		{Member: "tenant", After: "ten_1"}, {Member: "source", After: "src_1"}, {Member: "provider", After: "stripe"},
		{Member: "name", After: "default"}, {Member: "destination", After: "billing"},
		{Member: "eventId", After: "test_own_1"}, {Member: "type", After: "invoice.paid"},
	}}, "shop")
	if want := "eventId: test_own_1, type: invoice.paid"; got.Details != want {
		t.Errorf("got %q, want %q", got.Details, want)
	}
}

func TestNoSentenceHidesAChange(t *testing.T) {
	t.Parallel()
	for _, action := range []string{
		"tenant.create", "tenant.update", "tenant.data-key", "tenant.delete", "key.create", "key.revoke",
		"source.create", "source.update", "source.delete", "destination.create", "destination.update", "destination.delete", "destination.test",
		"event.replay", "event.ignore", "event.erase", "event.forget", "record.complete", "record.delete", "records.delete", "records.release",
		"link.create", "link.revoke", "link.use", "plan.put", "plan.delete", "member.add", "member.remove",
		"cluster.restore", "cluster.recover", "cluster.hold-deliveries", "cluster.release-deliveries", "cluster.raise-feature-level",
	} {
		// Each of these fields selects a sentence of its own for some action.
		for _, first := range []types.AuditChange{
			{Member: "disabled", Before: "true", After: "false"},
			{Member: "disabled", Before: "false", After: "true"},
			{Member: "status", Before: "active", After: "suspended"},
			{Member: "name", After: "gold"},
			{Member: "joinedAt", After: "now"},
		} {
			e := &types.AuditEntry{Action: action, Changes: []types.AuditChange{first, {Member: "other", Before: "a", After: "b"}}}
			assert.Contains(t, action+" with "+first.Member, sayChange(e, "shop").Details, "other: a → b")
		}
	}
}
