package rowstore

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm/store"
)

// order returns JSON of about 2 KB, which compresses as a shop's orders do.
func order(rng *rand.Rand) []byte {
	b := fmt.Appendf(nil, `{"id":"%x","customer":"%x@example.com","items":[`, rng.Uint64(), rng.Uint64())
	for len(b) < 1900 {
		b = fmt.Appendf(b, `{"id":"%016x%016x","sku":"%X","quantity":%d,"price":{"amount":%d,"currency":"EUR"},"taxable":true},`,
			rng.Uint64(), rng.Uint64(), rng.Uint32(), rng.IntN(9), rng.IntN(99999))
	}
	return append(b, `null]}`...)
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkSave saves results as a node does, at 500 a second of the cluster clock. A store with a part of the memory has the
// levels of one that is as many times larger: scale=64 with -benchtime=1350000x stands for two days.
func BenchmarkSave(b *testing.B) {
	const hourMs, entry = 3_600_000, 64
	rng := rand.New(rand.NewPCG(1, 2))
	bodies := make([][]byte, 1024)
	for i := range bodies {
		bodies[i] = order(rng)
	}
	for _, scale := range []int64{1, 64} {
		for name, ttlHours := range map[string][]int64{"day": {24}, "mixed": {0: 1, 1, 168, 19: 0}} {
			b.Run(fmt.Sprintf("scale=%d/ttl=%s", scale, name), func(b *testing.B) {
				dir := b.TempDir()
				d, err := Open(filepath.Join(dir, "live"), Options{MemoryBudget: bareBudget + (fullBudget-bareBudget)/scale, Deadline: time.Minute})
				if err != nil {
					b.Fatal(err)
				}
				defer d.Close()
				rows, hasher := store.NewRows(d), store.NewHasher(maphash.MakeSeed())
				records := store.NewRecords(hasher, rows)
				nowMs, saved, checkpoints, cpu := int64(1_800_000_000_000), int64(0), int64(0), cpuTime()
				for i := 0; b.Loop(); i++ {
					nowMs += 2 * scale
					id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, rng.Uint64()), rng.Uint64())
					uuid := fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
					key := hasher.Key(store.AppendKey(nil, 1, "orders", uuid))
					hours := ttlHours[i%len(ttlHours)]
					if hours == 0 {
						hours = 24
					}
					rec := store.Record{Status: 200, Body: bodies[i%len(bodies)], CreatedAtMs: nowMs, ExpiresAtMs: nowMs + hours*hourMs}
					if !records.Has(key, nowMs) {
						records.Put(key, &rec, nowMs)
					}
					if saved += int64(len(rec.Body)); i%entry == 0 {
						records.Reap(nowMs)
						rows.Commit()
					}
					if saved/(64<<20/scale) > checkpoints {
						checkpoints++
						_ = os.RemoveAll(filepath.Join(dir, "checkpoint"))
						if err := d.Checkpoint(filepath.Join(dir, "checkpoint")); err != nil {
							b.Fatal(err)
						}
					}
				}
				s := d.Stats()
				b.ReportMetric(float64(cpuTime()-cpu)/float64(b.N), "cpu-ns/op")
				b.ReportMetric(float64(s.WrittenBytes)/float64(saved), "written/saved")
				b.ReportMetric(float64(s.DiskBytes)/float64(records.Bytes()), "disk/live")
				b.ReportMetric(float64(s.Tables), "tables")
			})
		}
	}
}

func BenchmarkHotGet(b *testing.B) {
	d, err := Open(b.TempDir(), Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer d.Close()
	fill(d, store.KindRecord, 0, 1)
	for key := row(store.KindRecord, 0); b.Loop(); {
		d.Get(key)
	}
}
