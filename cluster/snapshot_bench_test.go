package cluster

import (
	"bytes"
	"flag"
	"fmt"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

var startRecords = flag.Int("records", 50_000, "how many records BenchmarkStart restores")

// BenchmarkStart verifies and restores the newest snapshot of a data directory, as a start does. It reports the time of
// one record: keys of 40 bytes, bodies of 200.
func BenchmarkStart(b *testing.B) {
	dir := b.TempDir()
	n := writeSnapshotOf(b, dir, *startRecords)
	b.ReportAllocs()
	for b.Loop() {
		store, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			b.Fatal(err)
		}
		all, err := store.List()
		if err != nil {
			b.Fatal(err)
		}
		_, rc, err := store.Open(all[0].ID)
		if err != nil {
			b.Fatal(err)
		}
		a, _ := newTestApplier()
		if err := a.Restore(rc); err != nil || a.machine.Records() != n {
			b.Fatalf("%d records, %v", a.machine.Records(), err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/record")
}

// writeSnapshotOf makes a snapshot of about that many records the only one of a directory.
func writeSnapshotOf(b *testing.B, dir string, records int) (n int) {
	b.Helper()
	const perEntry = 256
	a, _ := newTestApplier()
	body := bytes.Repeat([]byte("x"), 200)
	for index := uint64(1); n < records; index++ {
		frames := make([][]byte, perEntry)
		for i := range frames {
			frames[i] = fsm.Encode(fsm.Complete{
				ID:     fsm.RecordID{Tenant: 1, Scope: "orders", Key: fmt.Sprintf("%040d", n)},
				Status: 200, Headers: []byte("{}"), Body: body, TTLMs: 86_400_000,
			})
			n++
		}
		a.Apply(commandLog(index, fsm.EncodeEntry(1_800_000_000_000, fsm.BatchID{}, frames...)))
	}
	store, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	_, trans := raft.NewInmemTransport("")
	sink, err := store.Create(raft.SnapshotVersionMax, a.machine.Index(), 1, raft.Configuration{}, 1, trans)
	if err != nil {
		b.Fatal(err)
	}
	captured, err := a.Snapshot()
	if err != nil {
		b.Fatal(err)
	}
	if err := captured.Persist(sink); err != nil {
		b.Fatal(err)
	}
	return n
}
