package rowstore

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/test/testcluster"
)

// model drives a store.Rows and a plain map in the same way. The second byte of a key is its age: those below oldest have been dropped.
type model struct {
	t      *testing.T
	rng    *rand.Rand
	rows   *store.Rows
	want   map[string]string
	oldest byte
}

var modelKinds = []byte{store.KindEvents, store.KindEvents + 1, store.KindKey, store.KindPayload, store.KindRecord}

func (m *model) kind() byte { return modelKinds[m.rng.IntN(len(modelKinds))] }

// key returns one of few keys, of which some are prefixes of others.
func (m *model) key(kind, oldest byte) []byte {
	key := []byte{kind, oldest + byte(m.rng.IntN(4))}
	for range m.rng.IntN(4) {
		key = append(key, "\x00a\xff"[m.rng.IntN(3)])
	}
	return key
}

func (m *model) change() {
	key := m.key(m.kind(), m.oldest)
	switch n := m.rng.IntN(400); {
	case n == 0:
		m.oldest++
		for _, kind := range modelKinds {
			m.rows.Drop([]byte{kind}, []byte{kind, m.oldest})
		}
		maps.DeleteFunc(m.want, func(key, _ string) bool { return key[1] < m.oldest })
	case n < 100:
		m.rows.Delete(key)
		delete(m.want, string(key))
	default:
		value := noise(m.rng, m.rng.IntN(1<<m.rng.IntN(16)))
		m.rows.Set(key, value)
		m.want[string(key)] = string(value)
	}
}

func noise(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(rng.Int()), byte(rng.Int()), byte(rng.Int())}).Read(b)
	return b
}

// check reads some rows that are not older than oldest.
func (m *model) check(r store.Reader, want map[string]string, oldest byte) {
	m.t.Helper()
	for range 4 {
		key := m.key(m.kind(), oldest)
		got, ok := r.Get(key)
		if value, present := want[string(key)]; ok != present || string(got) != value {
			m.t.Fatalf("%q has %d bytes (%t), want %d (%t)", key, len(got), ok, len(value), present)
		}
	}
	kind := m.kind()
	m.checkScan(r, want, m.key(kind, oldest), m.key(kind, oldest), 1+m.rng.IntN(30))
}

func (m *model) checkScan(r store.Reader, want map[string]string, from, to []byte, limit int) {
	m.t.Helper()
	var keys, got []string
	for key := range want {
		if string(from) <= key && key < string(to) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	m.checkWalk(r, want, from, to, keys)
	backwards := m.rng.IntN(2) == 0
	if backwards {
		slices.Reverse(keys)
	}
	r.Scan(from, to, backwards, func(key, value []byte) bool {
		if again, _ := r.Get(key); string(value) != want[string(key)] || !bytes.Equal(again, value) {
			m.t.Fatalf("%q has a wrong value", key)
		}
		got = append(got, string(key))
		return len(got) < limit
	})
	if keys = keys[:min(limit, len(keys))]; !slices.Equal(got, keys) {
		m.t.Fatalf("from %q to %q (backwards: %t) there are %q, want %q", from, to, backwards, got, keys)
	}
}

// checkWalk wants short walks, of which some end at a refused row, to add up to the keys.
func (m *model) checkWalk(r store.Reader, want map[string]string, from, to []byte, keys []string) {
	m.t.Helper()
	var got []string
	for at := append([]byte{}, from...); at != nil; {
		at = r.Walk(at, to, 1+m.rng.IntN(12), func(key, value []byte) bool {
			if string(value) != want[string(key)] {
				m.t.Fatalf("%q has a wrong value in a walk", key)
			}
			taken := m.rng.IntN(8) > 0
			if taken {
				got = append(got, string(key))
			}
			return taken
		})
	}
	if !slices.Equal(got, keys) {
		m.t.Fatalf("walks from %q to %q find %q, want %q", from, to, got, keys)
	}
}

func (m *model) checkAll(r store.Reader, want map[string]string) {
	m.t.Helper()
	m.checkScan(r, want, nil, []byte{0xff}, len(want)+1)
}

// play changes and reads the rows, and reads a view from before that.
func (m *model) play(steps int) {
	m.t.Helper()
	view, frozen, oldest := m.rows.Freeze(), maps.Clone(m.want), m.oldest
	defer view.Close()
	for range steps {
		m.change()
		if m.rng.IntN(8) == 0 {
			m.rows.Commit()
		}
		if m.rng.IntN(4) == 0 {
			m.check(m.rows, m.want, m.oldest)
			m.check(view, frozen, oldest)
		}
	}
}

func newModel(t *testing.T, seed uint64, disk store.Disk) *model {
	return &model{t: t, rng: rand.New(rand.NewPCG(seed, 0)), rows: store.NewRows(disk), want: map[string]string{}}
}

func TestRowsWithoutDiskAgainstMap(t *testing.T) {
	t.Parallel()
	m := newModel(t, 1, nil)
	for range 20 {
		m.play(200)
		m.checkAll(m.rows, m.want)
	}
}

// TestRowsOnPebbleAgainstMap goes on from a checkpoint after every few rounds, with only what a power cut has left of it.
func TestRowsOnPebbleAgainstMap(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for seed := range uint64(2) {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			d := open(t, fs, "live")
			m := newModel(t, seed, d)
			for round := range 12 {
				m.play(200)
				time.Sleep(time.Duration(m.rng.IntN(2)) * reclaimDelay)
				m.rows.Commit()
				m.checkAll(d, m.want)

				release, saved, oldest := d.Hold(), maps.Clone(m.want), m.oldest
				m.play(50)
				dir := fmt.Sprint("checkpoint", round)
				if err := d.Checkpoint(dir); err != nil {
					t.Fatal(err)
				}
				release()
				m.play(50)

				cut := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * m.rng.IntN(2), RNG: m.rng})
				restarted := open(t, cut, dir)
				m.checkAll(restarted, saved)
				if round%4 == 3 {
					d, restarted = restarted, d
					fs, m.rows, m.want, m.oldest = cut, store.NewRows(d), saved, oldest
				}
				_ = restarted.Close()
				_ = fs.RemoveAll(fmt.Sprint("checkpoint", round-5))
			}
		})
	}
}
