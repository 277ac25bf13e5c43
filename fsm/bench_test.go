package fsm

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/snapshot"
)

const benchBatch = 64

var (
	benchBody    = bytes.Repeat([]byte("x"), 200)
	benchHeaders = []byte(`{"content-type":"application/json"}`)
)

func benchID(i int) RecordID {
	return RecordID{Tenant: 1, Scope: "orders", Key: fmt.Sprintf("order-%012d", i)}
}

func benchClaim(i int) Claim {
	return Claim{ID: benchID(i), Owner: "r:0123456789abcdef", Token: tok(byte(i)), LeaseMs: leaseMs, TTLMs: ttlMs}
}

func benchComplete(i int) Complete {
	return Complete{
		ID: benchID(i), Token: tok(byte(i)), Status: 200, Headers: benchHeaders, Body: benchBody,
		TTLMs: ttlMs, InheritTTL: true,
	}
}

// benchEntry encodes commands first…first+benchBatch-1.
func benchEntry[C Command](timestampMs int64, first int, make func(i int) C) []byte {
	var cmds [benchBatch]Command
	for i := range cmds {
		cmds[i] = make(first + i)
	}
	return encodeEntry(timestampMs, cmds[:]...)
}

func mustApply(b *testing.B, m *Machine, data []byte, want Outcome) {
	_, results, err := m.Apply(m.index+1, 1, data)
	if err != nil {
		b.Fatal(err)
	}
	for i := range results {
		if results[i].Outcome != want {
			b.Fatalf("outcome %d, want %d", results[i].Outcome, want)
		}
	}
}

// perCommand reports the time of one command beside that of its entry.
func perCommand(b *testing.B) {
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/benchBatch, "ns/command")
}

func BenchmarkApplyClaims(b *testing.B) { benchClaims(b, newJournal(b)) }

// BenchmarkApplyClaimsWithLimit is BenchmarkApplyClaims with a limit of stored bytes, and records that expire in each hour of 30 days.
func BenchmarkApplyClaimsWithLimit(b *testing.B) {
	j := newJournal(b)
	j.entry(noon2026, PutPlan{Plan{Name: "p", MaxStoredBytes: 1 << 40}}, UpdateTenant{Tenant: 1, SetPlan: true, Plan: "p"})
	for hour := range int64(30 * 24) {
		j.m.stored.add(1, noon2026+hour*hourMs, 1, noon2026)
	}
	benchClaims(b, j)
}

func benchClaims(b *testing.B, j *journal) {
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		data := benchEntry(noon2026+int64(i), i*benchBatch, benchClaim)
		b.StartTimer()
		mustApply(b, j.m, data, Granted)
	}
	perCommand(b)
}

// BenchmarkApplyClaimsAmongMany is BenchmarkApplyClaims with two million records there.
func BenchmarkApplyClaimsAmongMany(b *testing.B) {
	j := newJournal(b)
	rec := benchRecord()
	for i := range 8 * benchRecords {
		id := benchID(-1 - i)
		j.m.records.Put(keyOf(j.m, id), &rec, noon2026)
	}
	benchClaims(b, j)
}

func BenchmarkApplyReplays(b *testing.B) {
	b.ReportAllocs()
	j := newJournal(b)
	mustApply(b, j.m, benchEntry(noon2026, 0, func(i int) Complete {
		c := benchComplete(i)
		c.Token = Token{}
		return c
	}), Stored)
	data := benchEntry(noon2026, 0, benchClaim)
	for b.Loop() {
		mustApply(b, j.m, data, Cached)
	}
	perCommand(b)
}

func BenchmarkApplyCompletes(b *testing.B) {
	b.ReportAllocs()
	j := newJournal(b)
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		mustApply(b, j.m, benchEntry(noon2026+int64(i), i*benchBatch, benchClaim), Granted)
		data := benchEntry(noon2026+int64(i), i*benchBatch, benchComplete)
		b.StartTimer()
		mustApply(b, j.m, data, Stored)
	}
	perCommand(b)
}

// BenchmarkApplyDeletes deletes records in no order of theirs, so that every chunk is compacted on the way.
func BenchmarkApplyDeletes(b *testing.B) {
	const entries = 512 // that fill the machine again
	b.ReportAllocs()
	j := newJournal(b)
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		if i%entries == 0 {
			for k := range entries {
				mustApply(b, j.m, benchEntry(noon2026, k*benchBatch, func(i int) Complete {
					c := benchComplete(i)
					c.Token = Token{}
					return c
				}), Stored)
			}
		}
		data := benchEntry(noon2026, i%entries*benchBatch, func(i int) Delete {
			return Delete{ID: benchID(i * 7919 % (entries * benchBatch))}
		})
		b.StartTimer()
		mustApply(b, j.m, data, Deleted)
	}
	perCommand(b)
}

func BenchmarkEncode(b *testing.B) {
	claim, complete := benchClaim(1), benchComplete(1)
	b.Run("claim", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			Encode(claim)
		}
	})
	b.Run("complete", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			Encode(complete)
		}
	})
}

func BenchmarkDecodeEntry(b *testing.B) {
	for name, data := range map[string][]byte{
		"claims": benchEntry(noon2026, 0, benchClaim), "completes": benchEntry(noon2026, 0, benchComplete),
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				if _, err := DecodeEntry(data); err != nil {
					b.Fatal(err)
				}
			}
			perCommand(b)
		})
	}
}

const benchRecords = 1 << 18

func benchRecord() Record {
	return Record{
		Status: 200, Headers: benchHeaders, Body: benchBody, CreatedAtMs: noon2026, ExpiresAtMs: noon2026 + ttlMs,
	}
}

// benchMachine holds benchRecords records and a hundredth as many locks.
func benchMachine(b *testing.B) *Machine {
	j := newJournal(b)
	rec := benchRecord()
	for i := range benchRecords {
		j.m.records.Put(keyOf(j.m, benchID(i)), &rec, noon2026)
	}
	for i := 0; i < benchRecords/100; i += benchBatch {
		mustApply(b, j.m, benchEntry(noon2026, benchRecords+i, benchClaim), Granted)
	}
	return j.m
}

func BenchmarkSnapshotCapture(b *testing.B) {
	m := benchMachine(b)
	b.ReportAllocs()
	for b.Loop() {
		m.Snapshot()
	}
}

func BenchmarkSnapshotWrite(b *testing.B) {
	s := benchMachine(b).Snapshot()
	b.ReportAllocs()
	b.SetBytes(int64(len(written(b, s))))
	for b.Loop() {
		w, err := snapshot.NewWriter(io.Discard)
		if err != nil {
			b.Fatal(err)
		}
		if err := s.Write(w); err != nil {
			b.Fatal(err)
		}
		if err := w.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/benchRecords, "ns/record")
}

func BenchmarkSnapshotRestore(b *testing.B) {
	file := written(b, benchMachine(b).Snapshot())
	b.ReportAllocs()
	b.SetBytes(int64(len(file)))
	for b.Loop() {
		mustRestore(b, file)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/benchRecords, "ns/record")
}

// BenchmarkStartTerm extends a million leases.
func BenchmarkStartTerm(b *testing.B) {
	const benchLocks = 1 << 20
	j := newJournal(b)
	for i := range benchLocks {
		l := store.Lock{LeaseMs: leaseMs, LeaseEndMs: noon2026 + leaseMs, CreatedAtMs: noon2026, TTLMs: ttlMs}
		j.m.locks.Put(keyOf(j.m, benchID(i)), &l, noon2026)
	}
	data := encodeEntry(noon2026, StartTerm{GraceMs: 1})
	b.ReportAllocs()
	for b.Loop() {
		mustApply(b, j.m, data, OK)
	}
}

func BenchmarkView(b *testing.B) {
	m := benchMachine(b)
	ids := make([]RecordID, benchRecords)
	for i := range ids {
		ids[i] = benchID(i)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if v := m.ViewAt(ids[i*7919%benchRecords], noon2026); v.State != StateCompleted {
			b.Fatal("not completed")
		}
	}
}

func BenchmarkValidate(b *testing.B) {
	var claim, complete Command = benchClaim(1), benchComplete(1)
	b.ReportAllocs()
	for b.Loop() {
		if Validate(Encode(claim)) != nil || Validate(Encode(complete)) != nil {
			b.Fatal("not valid")
		}
	}
}
