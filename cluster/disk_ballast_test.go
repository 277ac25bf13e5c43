package cluster

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const mib = 1 << 20

// smallDisk mounts a file system of that size, which is gone with the test.
func smallDisk(t *testing.T, bytes int64) string {
	t.Helper()
	return mount(t, "-t", "tmpfs", "-o", fmt.Sprintf("size=%d,mode=0700", bytes), "tmpfs")
}

// smallExt4 is smallDisk with the file system that most machines have.
func smallExt4(t *testing.T, bytes int64) string {
	t.Helper()
	testcluster.NeedRoot(t)
	image := filepath.Join(t.TempDir(), "image")
	rewriteNew(t, image)
	if err := os.Truncate(image, bytes); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", "-F", "-m", "0", image).CombinedOutput(); err != nil {
		testcluster.Missing(t, "cannot make ext4: %v: %s", err, out)
	}
	return mount(t, "-o", "loop", image)
}

// mount must not run beside other tests. Until its exec, a new process holds copies of all sockets of this one, so a node of another
// test could not listen again on a port that it has just closed.
func mount(t *testing.T, args ...string) string {
	t.Helper()
	t.Setenv("LC_ALL", "C") // which also refuses a parallel test
	testcluster.NeedRoot(t)
	dir := t.TempDir()
	if out, err := exec.Command("mount", append(args, dir)...).CombinedOutput(); err != nil {
		testcluster.Missing(t, "cannot mount %v: %v: %s", args, err, out)
	}
	t.Cleanup(func() { // lazily, because raft may still hold a file that it gave up
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("unmount %s: %v: %s", dir, err, out)
		}
	})
	return dir
}

// fillUp writes to a file until there is no space, and returns its path.
func fillUp(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "filler")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for chunk := make([]byte, mib); len(chunk) > 0; {
		if _, err := f.Write(chunk); errors.Is(err, unix.ENOSPC) {
			chunk = chunk[:len(chunk)/2] // to the last byte
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return path
}

func newBallast(t *testing.T, dir string) *ballast {
	t.Helper()
	b, err := openBallast(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func tendNow(t *testing.T, b *ballast, floor int64) {
	t.Helper()
	free, total, err := diskSpace(filepath.Dir(b.path))
	if err != nil {
		t.Fatal(err)
	}
	b.adjust(time.Now().Add(2*ballastPause), free, total, floor)
}

func TestBallastSize(t *testing.T) {
	t.Parallel()
	for total, want := range map[int64]int64{
		0: 0, 100 * mib: 2 * mib, 3_200 * mib: 64 * mib, 1 << 50: 64 * mib,
	} {
		if got := ballastSize(total); got != want {
			t.Errorf("of %d: %d, want %d", total, got, want)
		}
	}
}

// TestBallastOnDisk walks a ballast through its life on a real file system.
func TestBallastOnDisk(t *testing.T) {
	dir := smallDisk(t, 100*mib)
	free := func() int64 { free, _, _ := diskSpace(dir); return free }
	b := newBallast(t, dir)
	tendNow(t, b, 256*mib)
	if b.held.Load() != 2*mib || free() != 98*mib {
		t.Fatalf("%d held, %d free: the ballast was not reserved", b.held.Load(), free())
	}
	if info, err := os.Stat(b.path); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%v %v", info, err)
	}
	if again := newBallast(t, dir); again.held.Load() != 2*mib {
		t.Fatal("the next process does not take it over")
	}

	filler := fillUp(t, dir)
	tendNow(t, b, 256*mib)
	assert.MustEqual(t, "ballast held on a full disk", b.held.Load(), 0)
	assert.MustEqual(t, "free bytes after its release", free(), 2*mib)
	assert.MustEqual(t, "ballast spent", b.spent(), false)
	// The floor is 5 MiB here, and twice the ballast comes on top: with less than 9 MiB free it is not reserved.
	for _, c := range []struct {
		free int64
		held bool
	}{{5 * mib, false}, {9*mib - 4096, false}, {9 * mib, true}} {
		if err := os.Truncate(filler, 100*mib-c.free); err != nil {
			t.Fatal(err)
		}
		if tendNow(t, b, 256*mib); (b.held.Load() > 0) != c.held {
			t.Fatalf("with %d free, %d held", c.free, b.held.Load())
		}
	}
	if free() != 7*mib {
		t.Fatalf("%d free", free())
	}
}

// TestBallastAfterAFailedWrite: claims stay refused until the ballast is back, however much statfs calls free.
func TestBallastAfterAFailedWrite(t *testing.T) {
	t.Parallel()
	b := newBallast(t, t.TempDir())
	now := time.Now()
	b.adjust(now, 1<<40, 100*mib, 5*mib)
	b.releaseForWrite()
	if !b.spent() || b.held.Load() != 0 {
		t.Fatal("it was not given up")
	}
	if b.adjust(time.Now(), 1<<40, 100*mib, 5*mib); !b.spent() {
		t.Fatal("it was reserved again at once")
	}
	if b.adjust(time.Now().Add(ballastPause), 1<<40, 100*mib, 5*mib); b.spent() || b.held.Load() != 2*mib {
		t.Fatal("it was not reserved again")
	}
}

// TestBallastThatCannotBeReserved: without a way to reserve space, there being enough is enough.
func TestBallastThatCannotBeReserved(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	b, err := openBallast(filepath.Join(t.TempDir(), "missing"), slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	b.releaseForWrite()
	for i := range 3 {
		b.adjust(time.Now().Add(time.Duration(i)*ballastPause), 1<<40, 100*mib, 5*mib)
	}
	if b.spent() || b.held.Load() != 0 {
		t.Fatal("claims would be refused for ever")
	}
	if n := strings.Count(log.String(), "cannot reserve emergency disk space"); n != 1 {
		t.Errorf("said %d times: %s", n, &log)
	}
}

// TestUnfinishedBallast: what a crash left while the file was being made is no ballast.
func TestUnfinishedBallast(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, size := range []int64{0, 2 * mib} {
		rewriteNew(t, filepath.Join(dir, ballastFile))
		if err := os.Truncate(filepath.Join(dir, ballastFile), size); err != nil { // without blocks
			t.Fatal(err)
		}
		if b := newBallast(t, dir); b.held.Load() != 0 {
			t.Errorf("a file of %d bytes without blocks counts as %d", size, b.held.Load())
		}
		if _, err := os.Stat(filepath.Join(dir, ballastFile)); !errors.Is(err, fs.ErrNotExist) {
			t.Error(err)
		}
	}
}

var storeRoundsFlag = flag.Int("store.rounds", 3, "how often TestStoreOnAFullDisk fills the disk of each store")

// TestStoreOnAFullDisk fills the disk under a store of production again and again. Every write that was said to be done
// is there when the file is opened anew, and the file is whole.
func TestStoreOnAFullDisk(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	testcluster.NotUnderRace(t, "it works for long in one goroutine")
	for _, kind := range storeKinds {
		for name, mount := range map[string]func(*testing.T, int64) string{"tmpfs": smallDisk, "ext4": smallExt4} {
			t.Run(kind+" on "+name, func(t *testing.T) {
				testStoreOnAFullDisk(t, kind, mount(t, 100*mib))
			})
		}
	}
}

func testStoreOnAFullDisk(t *testing.T, kind, dir string) {
	const perRound = 25
	rounds := *storeRoundsFlag
	options := logstore.Options{Kind: kind, Logger: hclog.NewNullLogger(), SegmentBytes: mib}
	store, err := logstore.Open(dir, options)
	if err != nil {
		t.Fatal(err)
	}
	b, f := newBallast(t, dir), &fatals{}
	rooms := 0
	guard := logstore.Guard{Deadline: time.Hour, Fatal: f.report, FreeSpace: func() {
		rooms++
		b.releaseForWrite()
	}}
	logs, stable := guard.Watch(store, store)
	written := func(index uint64) *raft.Log {
		frame := fsm.Encode(claim(fsm.RecordID{Tenant: 1, Scope: "orders", Key: fmt.Sprint(index)}, "owner"))
		return &raft.Log{Index: index, Term: index / perRound, Type: raft.LogCommand,
			Data: fsm.EncodeEntry(1, fsm.BatchID{}, frame), Extensions: bytes.Repeat([]byte{byte(index)}, 40_000)}
	}
	last := uint64(0)
	for range rounds {
		tendNow(t, b, 5*mib)
		filler := fillUp(t, dir)
		for range perRound {
			last++
			if err := logs.StoreLogs([]*raft.Log{written(last)}); err != nil {
				t.Fatal(err)
			}
			if err := stable.SetUint64([]byte("CurrentTerm"), last); err != nil {
				t.Fatal(err)
			}
		}
		remove(t, filler)
		f.none(t)
	}
	if rooms < rounds/2 {
		t.Errorf("only %d writes in %d rounds found no space: this test shows little", rooms, rounds)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	reopened, err := logstore.Open(dir, options)
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	logs, stable = guard.Watch(reopened, reopened)
	for index := uint64(1); index <= last; index++ {
		var got raft.Log
		want := written(index)
		switch err := logs.GetLog(index, &got); {
		case err != nil:
			t.Fatalf("entry %d of %d: %v", index, last, err)
		case got.Term != want.Term:
			t.Fatalf("entry %d of %d: term = %d, want %d", index, last, got.Term, want.Term)
		case !bytes.Equal(got.Data, want.Data):
			t.Fatalf("entry %d of %d: its %d bytes of data differ from the %d written", index, last, len(got.Data), len(want.Data))
		case !bytes.Equal(got.Extensions, want.Extensions):
			t.Fatalf("entry %d of %d: extensions = %x, want %x", index, last, got.Extensions, want.Extensions)
		}
	}
	if term, err := stable.GetUint64([]byte("CurrentTerm")); err != nil || term != last {
		t.Errorf("%d %v", term, err)
	}
	t.Logf("%d entries, %d writes found no space at first", last, rooms)
}

// A start needs some space for its store of results and events.
func TestStartOnAFullDisk(t *testing.T) {
	testcluster.Long(t)
	dir := smallExt4(t, 200*mib)
	n := waitForLeader(t, openNode(t, Config{DataDir: dir, BootstrapExpect: 1}))
	id := saveRandom(t, n, newTenant(t, n), "", 1)[0]
	mustSnapshot(t, n)
	waitFor(t, "the ballast", func() bool { return n.disk.ballast.held.Load() > 0 })
	closeNode(t, n)
	fillUp(t, dir)
	n = waitForLeader(t, openNode(t, Config{DataDir: dir}))
	if v, _, err := n.Read(t.Context(), id); err != nil || v.State != fsm.StateCompleted {
		t.Errorf("%v, %v", v.State, err)
	}
}

// TestSnapshotWithoutSpace: a snapshot that does not fit leaves nothing behind, and none is begun on the last space.
func TestSnapshotWithoutSpace(t *testing.T) {
	dir := smallDisk(t, 100*mib)
	snapshots, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	b := newBallast(t, dir)
	snapshots.files.Full = b.spent
	tendNow(t, b, 5*mib)
	create := func() (raft.SnapshotSink, error) {
		_, trans := raft.NewInmemTransport("")
		return snapshots.Create(1, 7, 3, raft.Configuration{}, 1, trans)
	}
	leftovers := func() int {
		all, _ := filepath.Glob(filepath.Join(dir, snapstore.Dir, "*"))
		return len(all)
	}
	sink, err := create()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write(make([]byte, mib)); err != nil {
		t.Fatal(err)
	}
	filler := fillUp(t, dir)
	if _, err := io.Copy(struct{ io.Writer }{sink}, bytes.NewReader(make([]byte, 3*mib))); !logstore.OutOfSpace(err) {
		t.Fatal(err)
	}
	_ = sink.Cancel()
	if free, _, _ := diskSpace(dir); free < mib || leftovers() != 0 {
		t.Errorf("%d bytes free, %d leftovers", free, leftovers())
	}

	if sink, err = create(); err != nil {
		t.Fatal(err)
	}
	b.releaseForWrite()
	if _, err := sink.Write([]byte("more")); !errors.Is(err, snapstore.ErrNoRoom) {
		t.Errorf("it goes on: %v", err)
	}
	_ = sink.Cancel()
	if _, err := create(); !errors.Is(err, snapstore.ErrNoRoom) || leftovers() != 0 {
		t.Errorf("one is begun: %v, %d leftovers", err, leftovers())
	}
	remove(t, filler)
	tendNow(t, b, 5*mib)
	if sink, err = create(); err != nil {
		t.Fatal(err)
	}
	_ = sink.Cancel()
}
