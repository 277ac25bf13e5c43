package faults

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	volumeBytes = 512 << 20 // only the written part takes memory
	// stallScript freezes the file system at descriptor 3, and thaws it when standard input ends. That happens also if the test
	// process is killed. The time limit covers a test process that cannot exit because it waits for the volume itself.
	//
	// What else hangs besides flushes depends on which inodes are in the journal's stuck commit. To get the worst case, the
	// script changes all inodes of the volume, at descriptor 4, and starts a commit.
	stallScript = `trap '' PIPE
fsfreeze --freeze /proc/self/fd/3 || exit
(find /proc/self/fd/4/ -exec touch -c {} +; exec sync /proc/self/fd/4/) >/dev/null 2>&1 &
echo frozen
timeout 1800 cat
fsfreeze --unfreeze /proc/self/fd/3 && wait`
)

// Volume is an ext4 file system whose block device can stop writing, as a network volume can. That is worse than a frozen
// file system: the journal gets stuck in the middle of a commit, so even reading a directory may hang.
//
// The device is a loop device. Its image is a file in a second file system, and a stall freezes that one. Like a [Disk], both
// have no names, and vanish with their descriptors.
type Volume struct {
	t            *testing.T
	outer, inner *os.File // the mounts
}

// NewVolume replaces an empty directory with a volume. The volume ends with the test.
func NewVolume(t *testing.T, dir string) *Volume {
	t.Helper()
	testcluster.NeedRoot(t)
	testcluster.Need(t, "mkfs.ext4", "fsfreeze", "timeout")
	v := &Volume{t: t}
	t.Cleanup(func() {
		v.inner.Close() // either may be nil
		v.outer.Close()
	})
	if err := v.mount(); err != nil {
		testcluster.Missing(t, "needs loop devices and ext4: %v", err)
	}
	if err := errors.Join(os.Remove(dir), os.Symlink(pathOf(v.inner), dir), os.Chmod(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	return v
}

func (v *Volume) mount() error {
	fd, err := unix.MemfdCreate("volume", unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create an image: %w", err)
	}
	memory := os.NewFile(uintptr(fd), "image")
	defer memory.Close() // a loop device keeps its image open
	if v.outer, err = formatAndMount(memory, 2*volumeBytes); err != nil {
		return err
	}
	image, err := os.Create(filepath.Join(pathOf(v.outer), "image"))
	if err != nil {
		return err
	}
	defer image.Close()
	v.inner, err = formatAndMount(image, volumeBytes)
	return err
}

func formatAndMount(image *os.File, size int64) (*os.File, error) {
	if err := image.Truncate(size); err != nil {
		return nil, err
	}
	out, err := exec.Command("mkfs.ext4", "-q", "-F", "-b", "4096", "-N", "1024", "-J", "size=4", pathOf(image)).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("mkfs.ext4: %w: %q", err, out)
	}
	device, err := attachLoop(image)
	if err != nil {
		return nil, fmt.Errorf("attach a loop device: %w", err)
	}
	defer device.Close()
	return mountUnnamed(device.Name())
}

// Stall makes the device hold all writes until resume is called, or the test ends. Meanwhile, a process that waits for the
// volume cannot be killed, so the test itself must not touch the volume.
func (v *Volume) Stall() (resume func()) {
	v.t.Helper()
	cmd := exec.Command("sh", "-c", stallScript)
	// The script also holds the inner mount. Otherwise a dying test process would unmount it, which waits for the device, and
	// might never get to close the script's input.
	cmd.ExtraFiles = []*os.File{v.outer, v.inner}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that Ctrl-C does not end the script
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		v.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		v.t.Fatal(err)
	}
	if _, err := fmt.Fscanln(output, new(string)); err != nil {
		testcluster.Missing(v.t, "file systems cannot be frozen here: %v", cmd.Wait())
	}
	resume = sync.OnceFunc(func() {
		if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
			v.t.Errorf("thaw the volume: %v", err)
		}
	})
	v.t.Cleanup(resume)
	return resume
}
