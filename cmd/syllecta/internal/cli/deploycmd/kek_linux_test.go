package deploycmd

import (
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
	watcher, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(watcher)
	if _, err := unix.InotifyAddWatch(watcher, dir, unix.IN_MOVED_TO|unix.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	if _, err := addKEK(filepath.Join(dir, kekFile)); err != nil {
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
	if renamed := slices.Index(masks, unix.IN_MOVED_TO); renamed < 0 || !slices.Contains(masks[renamed:], unix.IN_OPEN|unix.IN_ISDIR) {
		t.Errorf("the directory was not opened after the rename: events %#x", masks)
	}
}
