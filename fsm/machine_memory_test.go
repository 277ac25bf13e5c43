package fsm

import (
	"bytes"
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

var memoryRecords = flag.Int("records", 200_000, "how many records TestMemory stores")

// The records of TestMemory: keys of 40 bytes, bodies of 200.
const (
	memoryScope         = "orders"
	memoryKeyBytes      = 40
	maxRecordBytes      = 8  // in memory: its part of two filters
	memoryRecordsAtOnce = 64 // in an entry
)

// TestMemory wants a completed record on a disk to take next to no memory.
//
// It does not run beside other tests: it looks at the memory of the whole process.
func TestMemory(t *testing.T) {
	testcluster.Long(t)
	n := *memoryRecords / memoryRecordsAtOnce * memoryRecordsAtOnce
	d := newTestDisk()
	j := journalOnDisk(t, d)
	before := heapBytes()
	for i := 0; i < n; i += memoryRecordsAtOnce {
		j.index++
		if _, _, err := j.m.Apply(j.index, 1, memoryEntry(i)); err != nil {
			t.Fatal(err)
		}
	}
	d.Rows = nil
	if each := perRecord(heapBytes()-before, n); j.m.Records() != n+1 || each > maxRecordBytes {
		t.Errorf("%d records of %d take %d bytes each, want at most %d", j.m.Records(), n+1, each, maxRecordBytes)
	}
}

// TestLockMemory wants a lock to cost little beyond its scope, key and owner. It is smaller by a half of -records.
func TestLockMemory(t *testing.T) {
	testcluster.Long(t)
	const owner, maxOverhead = "r:0123456789abcdef0123456789abcdef", 160
	n := *memoryRecords / 2 / memoryRecordsAtOnce * memoryRecordsAtOnce
	before := heapBytes()
	j := newJournal(t)
	for i := 0; i < n; i += memoryRecordsAtOnce {
		cmds := make([]Command, memoryRecordsAtOnce)
		for k := range cmds {
			id := RecordID{Tenant: 1, Scope: memoryScope, Key: fmt.Sprintf("%0*d", memoryKeyBytes, i+k)}
			cmds[k] = Claim{ID: id, Owner: owner, Token: tok(byte(k)), LeaseMs: leaseMs, TTLMs: ttlMs}
		}
		j.entry(noon2026+int64(i)/10, cmds...)
	}
	overhead := perRecord(heapBytes()-before, n) - int64(len(memoryScope)+memoryKeyBytes+len(owner))
	if j.m.Locks() != n || overhead > maxOverhead {
		t.Errorf("%d locks of %d take %d bytes beyond scope, key and owner, want at most %d", j.m.Locks(), n, overhead, maxOverhead)
	}
	at := time.Now()
	s := j.m.Snapshot()
	t.Logf("%d locks: %d bytes each beyond scope, key and owner; captured in %v", n, overhead, time.Since(at))
	runtime.KeepAlive(s)
}

var memoryBody = bytes.Repeat([]byte("x"), 200)

// memoryEntry returns the entry that stores records first…first+memoryRecordsAtOnce-1.
func memoryEntry(first int) []byte {
	cmds := make([]Command, memoryRecordsAtOnce)
	for i := range cmds {
		key := fmt.Sprintf("%0*d", memoryKeyBytes, first+i)
		cmds[i] = Complete{
			ID: RecordID{Tenant: 1, Scope: memoryScope, Key: key}, Status: 200, Headers: emptyHeaders, Body: memoryBody,
			TTLMs: ttlMs,
		}
	}
	return encodeEntry(noon2026+int64(first)/10, cmds...)
}

func perRecord(total int64, n int) int64 { return (total + int64(n) - 1) / int64(n) }

// heapBytes is what is reachable on the heap.
func heapBytes() int64 {
	runtime.GC()
	debug.FreeOSMemory()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
