package harness

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

// SmallDiskBytes is the size of the disks that tests fill. A node reserves 1/50 of such a disk, and refuses claims when less
// than 1/20 of the disk is free.
const SmallDiskBytes = 100 << 20

// MountInMemory mounts a tmpfs of that size as the node's data directory. It needs root.
func MountInMemory(t *testing.T, n *Node, size int64) {
	t.Helper()
	testcluster.NeedRoot(t)
	options := fmt.Sprintf("size=%d,mode=0700", size)
	if err := unix.Mount("tmpfs", n.Dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		testcluster.Missing(t, "small disks cannot be mounted here: %v", err)
	}
	t.Cleanup(func() { Unmount(t, n.Dir) })
}

func Unmount(t *testing.T, dir string) {
	t.Helper()
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
		t.Errorf("unmount %s: %v", dir, err)
	}
}
