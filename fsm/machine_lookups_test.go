package fsm

import (
	"bytes"
	"errors"
	"math"
	"testing"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
)

// warmEntry reads ahead for an entry, as a node does before it checks and applies the entry.
func warmEntry(t *testing.T, m *Machine, entry []byte) {
	t.Helper()
	for _, id := range m.Lookups(entry) {
		assert.Must(t, m.Warm(id))
	}
	for _, lookup := range m.EventLookups(entry) {
		assert.Must(t, lookup.Warm())
	}
}

func TestLookupsOfDamagedEntries(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel7)
	j.apply(0, savedAs("k", Token{}))
	events := []EventID{j.apply(0, anEvent("e")).Event.ID}
	deletion := j.apply(0, DeleteRecords{Tenant: 1, Scope: "orders"}).Count
	cmds := []Command{
		DeletionStep{Deletion: deletion, Records: []RecordPosition{{"orders", "k"}}, Events: []uint64{1}},
		Audited{By: goldenBy, Command: Delete{ID: recordID("k")}},
		Audited{By: goldenBy, Command: EraseEvents{Tenant: 1, Events: events}},
		ReplayTo{Tenant: 1, Destination: 1, Events: events, Nonce: "n"},
		repetition("e"),
		report(j, 1, DeliveryRetry),
	}
	for _, g := range goldenCommands {
		cmds = append(cmds, g.cmd)
	}

	before := dump(j.m)
	for _, cmd := range cmds {
		entry := encodeEntry(noon2026, cmd)
		for at := range entry {
			warmEntry(t, j.m, entry[:at])
			for _, b := range []byte{0, 0x7f, 0xff, entry[at] + 1} {
				damaged := bytes.Clone(entry)
				damaged[at] = b
				warmEntry(t, j.m, damaged)
			}
		}
	}
	assert.Equal(t, "state after the lookups", dump(j.m), before)
}

func TestLookupsOfAStep(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel6)
	step := DeletionStep{Deletion: 1, Records: []RecordPosition{{"orders", "k"}}, Events: []uint64{1, 2}}
	entry := encodeEntry(noon2026, step)
	assert.Equal(t, "records of an unknown deletion", len(j.m.Lookups(entry)), 0)
	assert.Equal(t, "events of an unknown deletion", len(j.m.EventLookups(entry)), 0)

	j.apply(0, UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true})
	assert.MustEqual(t, "number of the deletion", j.apply(0, DeleteTenant{Tenant: 1}).Count, step.Deletion)
	// A step reads a key's row even if the filter says that the key has no result.
	assert.SliceEqual(t, "records", j.m.Lookups(entry), []RecordID{recordID("k")})
	assert.Equal(t, "events", len(j.m.EventLookups(entry)), len(step.Events))
}

func TestNewKeysAndWebhooksNeedNoLookups(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	entry := encodeEntry(noon2026, claimBy("a", tok(1)), savedAs("k", tok(1)), Delete{ID: recordID("other")}, anEvent("e"))
	assert.Equal(t, "records", len(j.m.Lookups(entry)), 0)
	assert.Equal(t, "events", len(j.m.EventLookups(entry)), 0)
}

func TestLookupsCopyNoPayloadOfAnEntry(t *testing.T) {
	j := connectedJournal(t, Plan{})
	j.apply(0, anEvent("known"))
	for name, command := range map[string]func(payload []byte) Command{
		"new webhook": func(payload []byte) Command {
			c := anEvent("new")
			c.Payload = payload
			return c
		},
		"duplicate": func(payload []byte) Command {
			c := repetition("known")
			c.Payload = payload
			return c
		},
		"report": func(payload []byte) Command {
			c := report(j, 1, DeliverySucceeded)
			c.Payload = payload
			return c
		},
	} {
		allocations := func(payload []byte) float64 {
			entry := encodeEntry(noon2026, command(payload))
			return testing.AllocsPerRun(100, func() { j.m.EventLookups(entry) })
		}
		assert.Equal(t, "allocations for a "+name, allocations(make([]byte, MaxEventPayloadBytes)), allocations(nil))
	}
}

// payloadCounter is a disk that counts its reads of payloads, and the bytes that they return.
type payloadCounter struct {
	*testDisk
	reads, bytes int
}

func (d *payloadCounter) Get(key []byte) ([]byte, bool) { return d.Peek(key, math.MaxInt) }

func (d *payloadCounter) Peek(key []byte, n int) ([]byte, bool) {
	value, ok := d.testDisk.Get(key)
	value = value[:min(n, len(value))]
	if key[0] == store.KindPayload {
		d.reads++
		d.bytes += len(value)
	}
	return value, ok
}

// countingJournal returns a journal with one source, whose rows are on a payloadCounter.
func countingJournal(t *testing.T) (*journal, *payloadCounter) {
	t.Helper()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel7)
	d := &payloadCounter{testDisk: newTestDisk()}
	config := onDisk(d.testDisk)
	config.Disk = d
	j.m = assert.MustGet(Restore(config, readerOf(t, written(t, j.m.Snapshot()))))
	return j, d
}

func TestLookupsCopyNoStoredPayload(t *testing.T) {
	t.Parallel()
	j, d := countingJournal(t)
	j.apply(0, anEvent("e"))
	for name, cmd := range map[string]Command{"report": report(j, 1, DeliverySucceeded), "duplicate": repetition("e")} {
		d.reads, d.bytes = 0, 0
		warmEntry(t, j.m, encodeEntry(noon2026, cmd))
		assert.Equal(t, "reads for a "+name, d.reads, 1)
		assert.Equal(t, "copied bytes for a "+name, d.bytes, 0)
	}
}

func TestEventLookupReturnsAFailedRead(t *testing.T) {
	t.Parallel()
	d := newTestDisk()
	j := journalOnDisk(t, d)
	lookups := j.m.EventLookups(encodeEntry(noon2026, IgnoreEvents{Tenant: 1, Events: []EventID{{1, 7}}}))
	assert.MustEqual(t, "lookups", len(lookups), 1)
	d.broken = errors.New("bad sector")
	assert.ErrorIs(t, "Warm", lookups[0].Warm(), d.broken)
}
