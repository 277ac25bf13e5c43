package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/syllecta/syllecta/test/testcluster"
)

var discardLog = hclog.NewNullLogger()

// fatals collects what a node would end for.
type fatals struct {
	mu   sync.Mutex
	errs []error
}

func (f *fatals) report(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errs = append(f.errs, err)
}

// only returns the one error that was reported, if its text has the words.
func (f *fatals) only(t *testing.T, words ...string) error {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.errs) != 1 {
		t.Fatalf("%d fatal errors instead of one: %v", len(f.errs), f.errs)
	}
	for _, w := range words {
		if !strings.Contains(f.errs[0].Error(), w) {
			t.Errorf("%q does not say %q", f.errs[0], w)
		}
	}
	return f.errs[0]
}

func (f *fatals) none(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.errs) != 0 {
		t.Fatalf("fatal: %v", f.errs)
	}
}

// brokenStore is a log and stable store whose calls first take a while and then fail.
type brokenStore struct {
	*raft.InmemStore
	takes time.Duration
	err   error
}

func (s *brokenStore) do() error                   { time.Sleep(s.takes); return s.err }
func (s *brokenStore) FirstIndex() (uint64, error) { return 0, s.do() }
func (s *brokenStore) LastIndex() (uint64, error)  { return 0, s.do() }
func (s *brokenStore) GetLog(index uint64, log *raft.Log) error {
	*log = *withChecksum(&raft.Log{Index: index, Type: raft.LogNoop})
	return s.do()
}
func (s *brokenStore) StoreLogs(logs []*raft.Log) error         { return s.do() }
func (s *brokenStore) DeleteRange(lo, hi uint64) error          { return s.do() }
func (s *brokenStore) Set(key, value []byte) error              { return s.do() }
func (s *brokenStore) Get(key []byte) ([]byte, error)           { return nil, s.do() }
func (s *brokenStore) SetUint64(key []byte, value uint64) error { return s.do() }
func (s *brokenStore) GetUint64(key []byte) (uint64, error)     { return 0, s.do() }

func guard(s *brokenStore, deadline time.Duration) (*Logs, *Stable, *fatals) {
	f := &fatals{}
	logs, stable := Guard{Deadline: deadline, Fatal: f.report}.Watch(s, s)
	return logs, stable, f
}

// storeCalls are all calls that raft makes to its stores.
var storeCalls = map[string]func(raft.LogStore, raft.StableStore) error{
	"first index": func(l raft.LogStore, _ raft.StableStore) error { _, err := l.FirstIndex(); return err },
	"last index":  func(l raft.LogStore, _ raft.StableStore) error { _, err := l.LastIndex(); return err },
	"read entry":  func(l raft.LogStore, _ raft.StableStore) error { return l.GetLog(1, &raft.Log{Type: raft.LogNoop}) },
	"write one": func(l raft.LogStore, _ raft.StableStore) error {
		return l.StoreLog(&raft.Log{Index: 1, Type: raft.LogNoop})
	},
	"write several": func(l raft.LogStore, _ raft.StableStore) error {
		return l.StoreLogs([]*raft.Log{{Index: 1, Type: raft.LogNoop}})
	},
	"delete":      func(l raft.LogStore, _ raft.StableStore) error { return l.DeleteRange(1, 1) },
	"set":         func(_ raft.LogStore, s raft.StableStore) error { return s.Set([]byte("k"), nil) },
	"get":         func(_ raft.LogStore, s raft.StableStore) error { _, err := s.Get([]byte("k")); return err },
	"set integer": func(_ raft.LogStore, s raft.StableStore) error { return s.SetUint64([]byte("k"), 1) },
	"get integer": func(_ raft.LogStore, s raft.StableStore) error { _, err := s.GetUint64([]byte("k")); return err },
}

func TestStoreErrorIsFatal(t *testing.T) {
	t.Parallel()
	broken := errors.New("input/output error")
	for name, call := range storeCalls {
		logs, stable, f := guard(&brokenStore{err: broken}, time.Hour)
		if err := call(logs, stable); !errors.Is(err, broken) {
			t.Errorf("%s: %v", name, err)
		}
		if err := f.only(t, "log store failed", "unknown", "input/output error"); !errors.Is(err, broken) {
			t.Errorf("%s: the fatal error is %v", name, err)
		}
	}
}

func TestStoreHangIsFatal(t *testing.T) {
	t.Parallel()
	for name, call := range storeCalls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				// The call that takes just too long; one that takes just not too long; and one that hangs for good.
				for _, takes := range []time.Duration{5*time.Second + 1, 5*time.Second - 1, time.Hour} {
					logs, stable, f := guard(&brokenStore{takes: takes}, 5*time.Second)
					done := make(chan struct{})
					go func() { defer close(done); _ = call(logs, stable) }()
					time.Sleep(5*time.Second - 1)
					f.none(t)
					time.Sleep(2 * time.Nanosecond)
					if takes < 5*time.Second {
						f.none(t)
					} else {
						f.only(t, "within 5s", "disk is not responding")
					}
					<-done
				}
			})
		})
	}
}

// TestAbsentIsNotFatal: a new node finds neither entries nor state, in the store of production as in that of tests.
func TestAbsentIsNotFatal(t *testing.T) {
	t.Parallel()
	type both interface {
		raft.LogStore
		raft.StableStore
	}
	stores := []both{raft.NewInmemStore()}
	for _, kind := range storeKinds {
		store, err := openStore(t.TempDir(), kind)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		stores = append(stores, store)
	}
	for _, store := range stores {
		f := &fatals{}
		logs, stable := Guard{Deadline: time.Hour, Fatal: f.report}.Watch(store, store)
		if err := logs.GetLog(7, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("%T: %v", store, err)
		}
		if _, err := stable.Get([]byte("never set")); !absent(err) {
			t.Errorf("%T: %v", store, err)
		}
		// raft compares this error's text.
		if _, err := stable.GetUint64([]byte("never set")); err != nil && err.Error() != "not found" {
			t.Errorf("%T: %v", store, err)
		}
		f.none(t)
	}
}

// TestEveryByteOfAnEntry damages every byte of an entry as the store keeps it. Either the entry is refused, and the
// fatal error names it, or what was read is what was written.
func TestEveryByteOfAnEntry(t *testing.T) {
	testcluster.Faults(t)
	testcluster.NotUnderRace(t, "it works for long in one goroutine")
	t.Parallel()
	for _, kind := range storeKinds {
		t.Run(kind, func(t *testing.T) { t.Parallel(); testEveryByteOfAnEntry(t, kind) })
	}
}

func testEveryByteOfAnEntry(t *testing.T, kind string) {
	const first = 1_000 // all indexes are encoded in as many bytes
	written := func(index uint64) *raft.Log {
		return &raft.Log{Index: index, Term: 3, Type: raft.LogCommand, Data: []byte("orders/1 is locked by an owner")}
	}
	dir := t.TempDir()
	withLogs(t, dir, kind, nil, func(logs *Logs) {
		for i := range uint64(512) {
			if err := logs.StoreLog(written(first + i)); err != nil {
				t.Fatal(err)
			}
		}
	})
	size := 0
	editEntries(t, dir, func(index uint64, value []byte) {
		size = len(value)
		if at := int(index - first); at < size {
			value[at] ^= 0x01
		}
	})
	if size == 0 || size > 512 {
		t.Fatalf("an entry takes %d bytes", size)
	}
	f := &fatals{}
	withLogs(t, dir, kind, f, func(logs *Logs) {
		for at := range size {
			f.errs = nil
			want := written(first + uint64(at))
			var got raft.Log
			if err := logs.GetLog(want.Index, &got); err != nil {
				f.only(t, fmt.Sprintf("log entry %d", want.Index))
				continue
			}
			f.none(t)
			got.AppendedAt = time.Time{} // raft keeps it for its metrics
			if !reflect.DeepEqual(&got, want) {
				t.Errorf("byte %d of %d: read %+v, wrote %+v", at, size, &got, want)
			}
		}
		for at := range 512 - size {
			if err := logs.GetLog(first+uint64(size+at), &raft.Log{}); err != nil {
				t.Fatalf("an intact entry is refused: %v", err)
			}
		}
	})
}

// withLogs opens the log store in dir, without the fsyncs that a test has no use for.
func withLogs(t *testing.T, dir, kind string, f *fatals, use func(*Logs)) {
	t.Helper()
	store, err := openStore(dir, kind)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if f == nil {
		f = &fatals{}
	}
	logs, _ := Guard{Deadline: time.Hour, Fatal: f.report}.Watch(store, store)
	use(logs)
}

// editEntries changes entries in the store's files behind its back.
func editEntries(t *testing.T, dir string, edit func(index uint64, value []byte)) {
	t.Helper()
	kind, err := KindIn(dir)
	if err != nil {
		t.Fatal(err)
	}
	if kind == WAL {
		editWAL(t, dir, edit)
		return
	}
	db, err := bbolt.Open(filepath.Join(dir, "raft.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte("logs"))
		edited := make(map[string][]byte)
		err := bucket.ForEach(func(key, value []byte) error {
			changed := append([]byte(nil), value...)
			edit(binary.BigEndian.Uint64(key), changed)
			edited[string(key)] = changed
			return nil
		})
		for key, value := range edited {
			err = errors.Join(err, bucket.Put([]byte(key), value))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// editWAL is editEntries for the only segment of a log. Its checksums of batches fit what is in them then.
func editWAL(t *testing.T, dir string, edit func(index uint64, value []byte)) {
	t.Helper()
	segments := segmentsIn(t, dir)
	if len(segments) != 1 {
		t.Fatalf("%d segments", len(segments))
	}
	rewrite(t, filepath.Join(dir, WALDir, segments[0]), func(data []byte) []byte {
		index, batch := binary.LittleEndian.Uint64(data[8:]), int64(0) // the header has the first index
		for at := int64(segmentHeaderBytes); ; {
			f, ok := frameAt(data, at)
			if !ok {
				return data
			}
			switch f.kind {
			case frameEntry:
				length := int64(binary.LittleEndian.Uint32(data[at+4:]))
				edit(index, data[at+frameHeaderBytes:][:length])
				index++
			case frameCommit:
				binary.LittleEndian.PutUint32(data[at+4:], crc32.Checksum(data[batch:at], castagnoli))
				batch = f.next
			}
			at = f.next
		}
	})
}

// TestKindIsKept: a data directory keeps its log store, and a node that asks for another one is refused.
func TestKindIsKept(t *testing.T) {
	t.Parallel()
	for has, other := range map[string]string{Bolt: WAL, WAL: Bolt} {
		dir := t.TempDir()
		for _, want := range []string{has, Auto} {
			store, err := openStore(dir, want)
			if err != nil {
				t.Fatal(err)
			}
			if err := store.Close(); err != nil {
				t.Fatal(err)
			}
		}
		_, err := openStore(dir, other)
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("configure %s or auto", has)) {
			t.Errorf("%s, then %s: %v", has, other, err)
		}
		if kind, err := KindIn(dir); err != nil || kind != has {
			t.Errorf("it is %s, %v", kind, err)
		}
	}
}

func copyDir(t *testing.T, from string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

func remove(t *testing.T, path string) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
}

func rewrite(t *testing.T, path string, edit func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, edit(b), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestReadUnfinishedBolt: a crash can come between the creation of the file and that of its buckets.
func TestReadUnfinishedBolt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := bbolt.Open(filepath.Join(dir, BoltFile), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	db.Close()
	if s, err := Open(dir, Options{Kind: Auto, ReadOnly: true}); err == nil {
		s.Close()
		t.Error("opened a file in which each read would panic")
	}
}
