package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// The files have these tenants from feature level 17 on.
const (
	protectedTenant fsm.TenantID = 11
	suspendedTenant fsm.TenantID = 12
)

// wantStoredLevel17 checks what record_level17.py has added. It applies commands to m, but leaves its clock as it is.
func wantStoredLevel17(t *testing.T, m *fsm.Machine) {
	t.Helper()
	wantStoredProtection(t, m)
	wantStoredErasure(t, m)
	wantStoredSuspension(t, m)
}

func applyToStored(t *testing.T, m *fsm.Machine, cmd fsm.Command) fsm.Result {
	t.Helper()
	entry := fsm.EncodeEntry(m.ClockMs(), fsm.BatchID{}, fsm.Encode(cmd))
	_, results, err := m.Apply(m.Index()+1, m.Term(), entry)
	assert.Must(t, err)
	return results[0]
}

// wantStoredProtection checks what a plain claim gets for each key.
func wantStoredProtection(t *testing.T, m *fsm.Machine) {
	t.Helper()
	idOf := func(key string) fsm.RecordID { return fsm.RecordID{Tenant: protectedTenant, Scope: "s", Key: key} }
	for key, want := range map[string]struct {
		outcome fsm.Outcome
		attempt uint16
	}{
		"plain":     {fsm.Granted, 2},
		"blocked":   {fsm.Blocked, 0},
		"taken":     {fsm.InProgress, 0},
		"withdrawn": {fsm.Blocked, 0},
		"freed":     {fsm.Granted, 1},
		"named":     {fsm.Cached, 0},
	} {
		r := applyToStored(t, m, claim(idOf(key), "other"))
		assert.Equal(t, "the outcome of a claim of "+key, r.Outcome, want.outcome)
		assert.Equal(t, "the attempt of a claim of "+key, r.Attempt, want.attempt)
	}
	holder := m.View(idOf("taken")).Owner
	assert.Equal(t, "the live lock is protected", applyToStored(t, m, claim(idOf("taken"), holder)).AtMostOnce, true)
}

// wantStoredErasure checks that the erased event has lost its provider's id, and that a resend still finds the event by that id.
func wantStoredErasure(t *testing.T, m *fsm.Machine) {
	t.Helper()
	events := storedEvents(m, protectedTenant, "plain")
	assert.MustEqual(t, "the number of events", len(events), 2)
	kept := events[0]
	erased := events[1]
	assert.Equal(t, "the key nonce of the kept event", kept.KeyNonce, kept.ID.Nonce)
	assert.HasPrefix(t, "the id of the erased event", erased.ProviderID, "erased:")

	resend := fsm.AcceptEvent{
		Tenant: protectedTenant, Source: erased.Source, Nonce: 1, ProviderID: "+15550100", RawType: "order.paid", Type: "order.paid",
		BodyHash: erased.BodyHash, Payload: []byte("sealed"),
	}
	assert.Equal(t, "the outcome of a resend", applyToStored(t, m, resend).Outcome, fsm.EventDuplicate)
}

// wantStoredSuspension checks that both events wait, and that only the second counts against the limit of the suspension.
func wantStoredSuspension(t *testing.T, m *fsm.Machine) {
	t.Helper()
	events := storedEvents(m, suspendedTenant, "plain")
	var got []string
	for _, e := range events {
		got = append(got, fmt.Sprintf("%s: %s", e.ProviderID, e.Status))
	}
	assert.MustEqual(t, "the suspended tenant's events", strings.Join(got, ", "), "before: queued, during: queued")

	source := events[0].Source
	used := fsm.MaxSuspendedEventBytes - m.SourceRooms(suspendedTenant, m.ClockMs())[source].Bytes
	applyToStored(t, m, fsm.IgnoreEvents{Tenant: suspendedTenant, Events: []fsm.EventID{events[1].ID}})
	free := m.SourceRooms(suspendedTenant, m.ClockMs())[source].Bytes
	assert.Equal(t, "the second event has used bytes", used > 0, true)
	assert.Equal(t, "the free bytes without that event", free, fsm.MaxSuspendedEventBytes)
}
