package logstore

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/test/testcluster"
)

// damageStride is how far the bytes are apart that TestEveryByteOfAWAL damages. By default they are some of each kind.
var damageStride = flag.Int("damage.stride", 41, "damage every so many bytes of a log")

// walEntry is an entry without a blank sector in it.
func walEntry(index uint64) *raft.Log {
	return &raft.Log{
		Index: index, Term: index/10 + 1, Type: raft.LogNoop, AppendedAt: time.Unix(int64(index), 0),
		Data: bytes.Repeat([]byte{byte(index) | 1}, 100+int(index%7)*90), Extensions: []byte("more"),
	}
}

// writtenWAL is a data directory with a log of several segments, the last of which is not full: closed in good order, or
// as it is when the process is killed.
func writtenWAL(t *testing.T, closed bool) (dir string, last uint64, lastBatch int) {
	t.Helper()
	dir = t.TempDir()
	store, err := openTestKind(dir, WAL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	logs := guardedBy(t, store)
	for lastBatch = 1; last < 40; lastBatch = lastBatch%3 + 1 {
		var batch []*raft.Log
		for range lastBatch {
			last++
			batch = append(batch, walEntry(last))
		}
		if err := logs.StoreLogs(batch); err != nil {
			t.Fatal(err)
		}
		if last >= 40 {
			break
		}
	}
	// A few of the last entries are overruled, and others come in their place.
	if err := logs.DeleteRange(last-3, last); err != nil {
		t.Fatal(err)
	}
	last -= 4
	for range 4 {
		if err := logs.StoreLogs([]*raft.Log{walEntry(last + 1), walEntry(last + 2)}); err != nil {
			t.Fatal(err)
		}
		last += 2
	}
	if err := (&Stable{logs.watch, store}).SetUint64([]byte("CurrentTerm"), 9); err != nil {
		t.Fatal(err)
	}
	if !closed {
		dir = copyDir(t, dir)
	}
	return dir, last, 2
}

func guardedBy(t *testing.T, store raft.LogStore) *Logs {
	logs, _ := Guard{Deadline: time.Hour, Fatal: func(error) {}}.Watch(store, nil)
	return logs
}

// verdict opens the damaged log and reads all of it. It returns why it was refused, or "" if nothing is wrong with what
// is there, up to and including an entry.
func walVerdict(t *testing.T, dir string, readOnly bool) (refused string, last uint64) {
	t.Helper()
	store, err := openWAL(filepath.Join(dir, WALDir), Options{Logger: discardLog, ReadOnly: readOnly, SegmentBytes: testSegmentBytes})
	if err != nil {
		return err.Error(), 0
	}
	defer func() { _ = store.Close() }()
	logs := guardedBy(t, store)
	first, err := logs.FirstIndex()
	if err != nil || first != 1 {
		t.Fatalf("the first entry is %d, %v", first, err)
	}
	if last, err = logs.LastIndex(); err != nil {
		t.Fatal(err)
	}
	for index := first; index <= last; index++ {
		var got raft.Log
		if err := logs.GetLog(index, &got); err != nil {
			return err.Error(), 0
		}
		want := walEntry(index)
		want.AppendedAt = got.AppendedAt // not covered by the checksum: raft keeps it for its metrics
		if !sameEntry(want, &got) {
			t.Fatalf("entry %d: read %+v, wrote %+v", index, &got, want)
		}
	}
	term, err := (&Stable{logs.watch, store}).GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return err.Error(), 0
	}
	if term != 9 {
		t.Fatalf("term %d", term)
	}
	return "", last
}

// walFileNames returns the files of a log.
func walFileNames(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(dir, WALDir))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, filepath.Join(dir, WALDir, e.Name()))
	}
	if len(names) < 5 {
		t.Fatalf("only %d files", len(names))
	}
	return names
}

// skipUnderRaceDetector leaves out what damages the structure of bbolt's files. bbolt 1.5 looks for free pages in a
// goroutine that goes on beside the panic with which it answers a file that makes no sense (DB.freepages): the node is
// told, and ends, but the race detector sees the two.
func skipUnderRaceDetector(t *testing.T) {
	t.Helper()
	testcluster.NotUnderRace(t, "bbolt panics beside a goroutine of its own over a damaged file")
}

// TestEveryByteOfAWAL flips a bit of bytes, with -damage.stride=1 of every one that was ever written, in a log that was closed in good order and in one of
// a process that was killed. Either the damage is refused, in words that say where it is, or there is everything that was
// acknowledged, and nothing else.
func TestEveryByteOfAWAL(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	skipUnderRaceDetector(t)
	for _, closed := range []bool{true, false} {
		t.Run(fmt.Sprintf("closed=%v", closed), func(t *testing.T) {
			t.Parallel()
			dir, want, _ := writtenWAL(t, closed)
			refusals := 0
			for _, path := range walFileNames(t, dir) {
				whole, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				damaged := bytes.Clone(whole)
				for at := 0; at < len(whole); at += *damageStride {
					if whole[at] == 0 && at%64 != 0 { // what is blank, now and then
						continue
					}
					damaged[at] ^= 1 << (at % 8)
					rewrite(t, path, func([]byte) []byte { return damaged })
					refused, last := walVerdict(t, dir, true)
					damaged[at] = whole[at]
					if refused == "" && last != want {
						t.Errorf("%s, byte %d: it ends with entry %d, not %d", filepath.Base(path), at, last, want)
					}
					if refused != "" {
						refusals++
						checkWords(t, path, refused)
					}
				}
				rewrite(t, path, func([]byte) []byte { return whole })
			}
			if refusals == 0 {
				t.Error("no damage was noticed")
			}
		})
	}
}

// TestEveryByteOfABoltFile is TestEveryByteOfAWAL for the other kind of store.
func TestEveryByteOfABoltFile(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	skipUnderRaceDetector(t)
	const want = 60
	dir := t.TempDir()
	store, err := openStore(dir, Bolt)
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(1); index <= want; index++ {
		if err := guardedBy(t, store).StoreLogs([]*raft.Log{walEntry(index)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range stableNumbers {
		if err := store.SetUint64([]byte(key), 9); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, BoltFile)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	damaged := bytes.Clone(whole)
	refusals := 0
	for at := 0; at < len(whole); at += *damageStride {
		if whole[at] == 0 && at%64 != 0 { // what is blank, now and then
			continue
		}
		damaged[at] ^= 1 << (at % 8)
		rewrite(t, path, func([]byte) []byte { return damaged })
		damaged[at] = whole[at]
		if refused := boltVerdict(t, dir, want); refused != "" {
			refusals++
			checkWords(t, path, refused)
		}
	}
	if refusals == 0 {
		t.Error("no damage was noticed")
	}
}

// boltVerdict is walVerdict for the other kind. raft-boltdb keeps no checksum of raft's state: its values are not looked
// at, only whether they are there.
func boltVerdict(t *testing.T, dir string, want uint64) (refused string) {
	t.Helper()
	store, err := Open(dir, Options{Kind: Auto, Logger: discardLog, ReadOnly: true})
	if err != nil {
		return err.Error()
	}
	defer store.Close()
	logs := guardedBy(t, store)
	first, err := logs.FirstIndex()
	if err != nil {
		return err.Error()
	}
	last, err := logs.LastIndex()
	if err != nil {
		return err.Error()
	}
	for index := first; index <= last; index++ {
		var got raft.Log
		if err := logs.GetLog(index, &got); err != nil {
			return fmt.Sprintf("log entry %d: %v", index, err)
		}
	}
	if last != want {
		t.Errorf("it goes from entry %d to %d", first, last)
	}
	if first != 1 {
		// Like this a log begins that was compacted. Raft reads from its snapshot on, and does not start without an entry.
		return "log entry 1: " + raft.ErrLogNotFound.Error()
	}
	for _, key := range stableNumbers {
		if _, err := store.GetUint64([]byte(key)); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
	return ""
}

// checkWords wants a refusal to say in which file the damage is, or which entry it is.
func checkWords(t *testing.T, path, refused string) {
	t.Helper()
	if !strings.Contains(refused, filepath.Base(path)) && !strings.Contains(refused, "log entry") {
		t.Errorf("%s: %q does not say where the damage is", filepath.Base(path), refused)
	}
	if strings.Contains(refused, "another process") {
		t.Errorf("%s: %q", filepath.Base(path), refused)
	}
}

// TestLostPartsOfAWAL cuts the files of a log off, blanks sectors, and removes files. Nothing that was acknowledged may be
// missing without a word, unless it looks as if the power had failed during the last write of a process that was killed:
// that is, in the sectors that this write has touched, in the first of which the one before it ended.
func TestLostPartsOfAWAL(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	skipUnderRaceDetector(t)
	for _, closed := range []bool{true, false} {
		t.Run(fmt.Sprintf("closed=%v", closed), func(t *testing.T) {
			t.Parallel()
			intact, want, lastBatch := writtenWAL(t, closed)
			for i, name := range walFileNames(t, intact) {
				whole, err := os.ReadFile(name)
				if err != nil {
					t.Fatal(err)
				}
				check := func(what string, damage func(path string)) {
					dir := copyDir(t, intact)
					path := walFileNames(t, dir)[i]
					damage(path)
					refused, last := walVerdict(t, dir, false)
					torn := !closed && last+2*uint64(lastBatch) >= want && strings.HasPrefix(what, "blank")
					if refused == "" && last != want && !torn {
						t.Errorf("%s, %s: it ends with entry %d, not %d", filepath.Base(path), what, last, want)
					}
					if refused != "" {
						checkWords(t, path, refused)
					}
				}
				check("removed", func(path string) { remove(t, path) })
				for at := 0; at < len(whole); at += sectorBytes {
					check(fmt.Sprint("cut off at ", at), func(path string) {
						if err := os.Truncate(path, int64(at)); err != nil {
							t.Fatal(err)
						}
					})
					check(fmt.Sprint("blank at ", at), func(path string) {
						rewrite(t, path, func(b []byte) []byte { clear(b[at:min(at+sectorBytes, len(b))]); return b })
					})
				}
			}
		})
	}
}

// TestLostLastWrite: once the log has rested, a last write that is lost as a whole, and looks as if it had never been made, is
// missed, whatever became of the process. What was overruled in between is not.
func TestLostLastWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := openTestKind(dir, WAL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	logs := guardedBy(t, store)
	copied := func() string {
		t.Helper()
		s := store.(*walStore) // no file may come or go while they are copied
		awaitRotation(t, s)
		s.files.remover.task.Wait()
		return copyDir(t, dir)
	}
	write := func(index uint64) (before string) {
		t.Helper()
		before = copied()
		if err := logs.StoreLogs([]*raft.Log{walEntry(index)}); err != nil {
			t.Fatal(err)
		}
		return before
	}
	rest := func() {
		t.Helper()
		for range 2 {
			if err := store.(RestNoter).NoteRest(); err != nil {
				t.Fatal(err)
			}
		}
	}
	rest() // an empty log
	for index := uint64(1); index < 30; index++ {
		before := write(index)
		rest()
		killed := copied()
		if refused, last := walVerdictOf(t, copyDir(t, killed)); refused != "" || last != index {
			t.Fatalf("killed behind entry %d, it ends with %d: %s", index, last, refused)
		}
		for _, name := range segmentsIn(t, before) {
			old, err := os.ReadFile(filepath.Join(before, WALDir, name))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(killed, WALDir, name), old, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		refused, last := walVerdictOf(t, killed)
		if !strings.Contains(refused, "damaged") && !strings.Contains(refused, "truncated") {
			t.Errorf("entry %d was lost, and the log ends with %d: %q", index, last, refused)
		}
		if index%7 == 0 {
			if err := logs.DeleteRange(index-2, index); err != nil {
				t.Fatal(err)
			}
			if refused, last := walVerdictOf(t, copied()); refused != "" || last != index-3 {
				t.Errorf("after entries were overruled it ends with %d, not %d: %s", last, index-3, refused)
			}
			rest()
			for again := index - 2; again <= index; again++ {
				write(again)
			}
		}
	}
}

// TestTornWrite has the power fail during each of many writes: of the sectors that it changes, only some are on disk
// afterwards. The write is there as a whole then, or not at all; what was written before, is; and the log goes on.
func TestTornWrite(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir := t.TempDir()
	store, err := openTestKind(dir, WAL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	logs := guardedBy(t, store)
	rng := rand.New(rand.NewPCG(7, 7))
	last := uint64(0)
	for round := range 40 {
		before := copyDir(t, dir)
		var batch []*raft.Log
		for range 1 + round%4 {
			last++
			batch = append(batch, walEntry(last))
		}
		if err := logs.StoreLogs(batch); err != nil {
			t.Fatal(err)
		}
		after := copyDir(t, dir)
		for range 6 {
			tornWrite(t, rng, before, after, last-uint64(len(batch)), last)
		}
	}
}

// tornWrite mixes the states of the directory before and after a write.
func tornWrite(t *testing.T, rng *rand.Rand, before, after string, acknowledged, last uint64) {
	t.Helper()
	torn := copyDir(t, before)
	for _, path := range slices.Sorted(slices.Values(segmentsIn(t, before))) {
		old, err := os.ReadFile(filepath.Join(before, WALDir, path))
		if err != nil {
			t.Fatal(err)
		}
		now, err := os.ReadFile(filepath.Join(after, WALDir, path))
		if err != nil {
			t.Fatal(err)
		}
		if grown := len(now) - len(old); grown > 0 { // the size may be on disk, or not
			old = append(old, make([]byte, grown*rng.IntN(2))...)
		}
		cut := rng.IntN(len(now) + 1) // everything from here on is missing, or each sector may be
		for at := 0; at < len(old); at += sectorBytes {
			if keep := at < cut; rng.IntN(2) == 0 && keep || rng.IntN(4) == 0 {
				copy(old[at:], now[at:min(at+sectorBytes, len(now))])
			}
		}
		if err := os.WriteFile(filepath.Join(torn, WALDir, path), old, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	store, err := openTestKind(torn, WAL)
	if err != nil {
		t.Errorf("the write of entries %d to %d was torn: %v", acknowledged+1, last, err)
		return
	}
	logs := guardedBy(t, store)
	if got, err := logs.LastIndex(); err != nil {
		t.Errorf("last index after a torn write of entries %d to %d: %v", acknowledged+1, last, err)
	} else if got != acknowledged && got != last {
		t.Errorf("%d was acknowledged, %d was being written, %d is there", acknowledged, last, got)
	} else if err := logs.StoreLogs([]*raft.Log{walEntry(got + 1)}); err != nil {
		t.Errorf("it does not go on: %v", err)
	} else if err := store.Close(); err != nil {
		t.Error(err)
	} else if refused, end := walVerdictOf(t, torn); refused != "" || end != got+1 {
		t.Errorf("opened anew it ends with %d, not %d: %s", end, got+1, refused)
	}
}

// walVerdictOf reads everything there is.
func walVerdictOf(t *testing.T, dir string) (refused string, last uint64) {
	t.Helper()
	store, err := openTestKind(dir, WAL)
	if err != nil {
		return err.Error(), 0
	}
	defer func() { _ = store.Close() }()
	logs := guardedBy(t, store)
	if last, err = logs.LastIndex(); err != nil {
		return err.Error(), 0
	}
	for index := uint64(1); index <= last; index++ {
		var got raft.Log
		if err := logs.GetLog(index, &got); err != nil || !sameEntry(walEntry(index), &got) {
			return fmt.Sprintf("entry %d is %+v: %v", index, got, err), last
		}
	}
	return "", last
}

func segmentsIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(dir, WALDir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range all {
		names = append(names, filepath.Base(path))
	}
	return names
}
