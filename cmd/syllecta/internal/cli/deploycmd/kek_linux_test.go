package deploycmd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestAddedKEKOutlastsAPowerFailure: a rename is durable only when its directory is synced. The kernel reports no sync, but it
// reports that the directory is opened, for which the command has no other reason.
func TestAddedKEKOutlastsAPowerFailure(t *testing.T) {
	t.Parallel()
	dir := tlsWithout(t)
	wantDirOpenedAfter(t, dir, unix.IN_MOVED_TO, func() error {
		_, err := addKEK(filepath.Join(dir, kekFile))
		return err
	})
}

func TestNewKeyOutlastsAPowerFailure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantDirOpenedAfter(t, dir, unix.IN_CREATE, func() error { return (&newFiles{dir: dir}).write(kekFile, []byte("key")) })
}

func TestKeysNeedNoPermissionToListTheirDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o300); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(dir, 0o700)
	path := filepath.Join(dir, kekFile)
	err := errors.Join((&newFiles{dir: dir}).write(kekFile, []byte("old")), replaceSecretFile(path, "new"))
	if got, _ := os.ReadFile(path); err != nil || string(got) != "new" {
		t.Errorf("the file has %q: %v", got, err)
	}
}

func wantDirOpenedAfter(t *testing.T, dir string, change uint32, do func() error) {
	t.Helper()
	watcher, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(watcher)
	if _, err := unix.InotifyAddWatch(watcher, dir, change|unix.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	if err := do(); err != nil {
		t.Fatal(err)
	}
	events := make([]byte, 4096)
	n, err := unix.Read(watcher, events)
	if err != nil {
		t.Fatal(err)
	}
	var masks []uint32
	for at := 0; at < n; {
		event := (*unix.InotifyEvent)(unsafe.Pointer(&events[at]))
		masks = append(masks, event.Mask)
		at += unix.SizeofInotifyEvent + int(event.Len)
	}
	if changed := slices.Index(masks, change); changed < 0 || !slices.Contains(masks[changed:], unix.IN_OPEN|unix.IN_ISDIR) {
		t.Errorf("the directory was not opened after the change: events %#x", masks)
	}
}
