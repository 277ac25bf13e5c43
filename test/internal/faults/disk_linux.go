package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	volatileDiskBytes = 1 << 30 // only the written part takes memory
	// searchedBytes limits the search of a [Trap]: it looks for its text only in this many bytes at the start of a file.
	// That is enough, because the Raft log of a new cluster is far shorter.
	searchedBytes = 1 << 20
	// maxLoopTries limits the attempts to attach a loop device. Another program may take a free device first.
	maxLoopTries = 100
)

// Disk is a disk that loses unflushed writes when its power is cut. A test can also make its flushes wait.
//
// It is an ext4 file system on a loop device, which is backed by an image file in memory. Unflushed writes are still in the
// kernel's cache, and not in the image. To simulate a power cut, the disk seals the image against further writes, and then
// mounts a copy of the image.
//
// The disk's processes are those that are started within [Disk.Do]. Through seccomp, the kernel passes each of their fsync
// and fdatasync calls to the test process, which either flushes on their behalf or lets them wait. A process can be killed
// while it waits.
//
// The image, the device and the mount have no names. They vanish when their descriptors are closed, no matter how the test
// process ends.
type Disk struct {
	t       testing.TB
	dir     string             // a link to the mount
	thread  testcluster.Thread // starts the disk's processes
	Slowest atomic.Int64       // each flush is delayed by a random time of up to this many nanoseconds

	mu           sync.Mutex // guards the fields below, and is held during a flush
	image, mount *os.File
	stalled      bool
	trap         *Trap
}

// Trap watches a disk for the flush that makes a given text durable. At that flush the trap springs: it sets Sprung, and may
// stall the disk.
type Trap struct {
	text    string
	flushes int // the trap springs after this many more flushes of a file that contains text
	stall   StallPoint
	Sprung  atomic.Bool
}

// StallPoint says whether a trap stalls the disk, and when.
type StallPoint int

const (
	NoStall     StallPoint = iota
	BeforeFlush            // the text is written and will be lost
	AfterFlush             // the text is durable, but the process's flush never returns
)

// NewDisk replaces an empty directory with a disk. The disk ends with the test.
func NewDisk(t *testing.T, dir string) *Disk {
	t.Helper()
	testcluster.NeedRoot(t)
	d := &Disk{t: t, dir: dir, thread: testcluster.NewThread()}
	t.Cleanup(d.unmount)
	t.Cleanup(func() { close(d.thread) })
	err := d.mountImage("mkfs.ext4", "-q", "-F", "-b", "4096", "-N", "1024", "-J", "size=4")
	if err == nil {
		err = d.interceptFlushes()
	}
	if err != nil {
		testcluster.Missing(t, "needs loop devices, ext4 and seccomp of Linux 5.19: %v", err)
	}
	return d
}

// Do calls f on the disk's thread. The disk intercepts the flushes of the processes that f starts.
func (d *Disk) Do(f func() error) error { return d.thread.Do(f) }

// mountImage replaces the disk's image with a new one, and mounts it. It runs the given command to fill the new image, and
// passes the image's path as the last argument.
func (d *Disk) mountImage(command string, args ...string) error {
	fd, err := unix.MemfdCreate("disk", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return fmt.Errorf("create an image: %w", err)
	}
	image := os.NewFile(uintptr(fd), "image")
	if err := image.Truncate(volatileDiskBytes); err != nil {
		return errors.Join(err, image.Close())
	}
	out, err := exec.Command(command, append(args, pathOf(image))...).CombinedOutput()
	d.unmount()
	d.image = image
	if err != nil {
		return fmt.Errorf("%s: %w: %q", command, err, out)
	}
	device, err := attachLoop(image)
	if err != nil {
		return fmt.Errorf("attach a loop device: %w", err)
	}
	defer device.Close()
	if d.mount, err = mountUnnamed(device.Name()); err != nil {
		return fmt.Errorf("mount %s: %w", device.Name(), err)
	}
	return errors.Join(os.Remove(d.dir), os.Symlink(pathOf(d.mount), d.dir), os.Chmod(d.dir, 0o700))
}

func (d *Disk) unmount() {
	d.mount.Close() // either may be nil
	d.image.Close()
}

// attachLoop returns a loop device for the image. The kernel frees it when it is neither open nor mounted.
func attachLoop(image *os.File) (*os.File, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for try := 1; ; try++ {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err == nil {
			if err = unix.IoctlLoopConfigure(int(device.Fd()), &config); err == nil {
				return device, nil
			}
			device.Close()
		}
		if try == maxLoopTries {
			return nil, err
		}
	}
}

// mountUnnamed mounts an ext4 device without attaching it to any directory tree. By default, ext4 commits its journal every
// few seconds. With the options here, it does so only when a flush asks for that.
func mountUnnamed(device string) (*os.File, error) {
	fs, err := unix.Fsopen("ext4", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fs)
	if err := errors.Join(
		unix.FsconfigSetString(fs, "source", device),
		unix.FsconfigSetString(fs, "commit", "3600"),
		unix.FsconfigSetFlag(fs, "noauto_da_alloc"), // otherwise ext4 hides a missing flush before a rename
		unix.FsconfigCreate(fs),
	); err != nil {
		return nil, err
	}
	fd, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "mount"), nil
}

// SetTrap replaces the disk's trap.
func (d *Disk) SetTrap(text string, flushes int, stall StallPoint) *Trap {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trap = &Trap{text: text, flushes: flushes, stall: stall}
	return d.trap
}

// Stall holds all flushes until the power is cut. Writes still succeed, and none of them reaches the image.
func (d *Disk) Stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stallLocked()
}

func (d *Disk) stallLocked() {
	d.stalled = true
	// Sealing the image against writes also stops the writeback that the kernel does without a flush.
	if _, err := unix.FcntlInt(d.image.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_FUTURE_WRITE); err != nil {
		d.t.Errorf("seal the image of %s: %v", d.dir, err)
	}
}

// CutPower discards all unflushed writes. Then the disk works again. The disk's processes must have exited before the call.
func (d *Disk) CutPower() {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stallLocked()
	if err := d.mountImage("cp", "--sparse=always", pathOf(d.image)); err != nil {
		d.t.Fatal(err)
	}
	d.stalled = false
	d.trap = nil
}

// interceptFlushes serves the flushes of the disk's processes, one at a time, until the test ends.
func (d *Disk) interceptFlushes() error {
	return intercept(d.t, d.thread, flushCalls, func(c heldCall) {
		time.Sleep(time.Duration(rand.Int64N(d.Slowest.Load() + 1)))
		if errno, held := d.flush(c.request); !held {
			c.finish(errno)
		}
	})
}

// flush makes the system call on behalf of the waiting process. If held is true, the process must get no response.
func (d *Disk) flush(r callRequest) (errno unix.Errno, held bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stalled {
		return 0, true
	}
	f, err := os.Open(fmt.Sprintf("/proc/%d/fd/%d", r.thread, r.fd))
	if err != nil {
		return unix.EBADF, false
	}
	defer f.Close()
	stall := NoStall
	if d.trap != nil && d.trap.countFlush(f) {
		defer d.trap.Sprung.Store(true)
		stall = d.trap.stall
		d.trap = nil
	}
	if stall != BeforeFlush {
		_, _, errno = unix.Syscall(uintptr(r.call), f.Fd(), 0, 0)
	}
	if stall != NoStall {
		d.stallLocked()
	}
	return errno, d.stalled
}

// countFlush reports whether this flush is the one that the trap waits for.
func (p *Trap) countFlush(f *os.File) bool {
	content, _ := io.ReadAll(io.LimitReader(f, searchedBytes)) // the read fails for a directory, which has no content
	if bytes.Contains(content, []byte(p.text)) {
		p.flushes--
	}
	return p.flushes == 0
}
