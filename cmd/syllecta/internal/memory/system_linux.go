//go:build !portable

package memory

import (
	"io/fs"
	"os"
	"path"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// OfSystem returns the lowest of the memory limits of the machine, the cgroup and the process. These limits may change at
// any time. A limit that cannot be read is ignored.
func OfSystem() Budget {
	mapped := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(mapped)
	return budgetIn(os.DirFS("/"), machineBytes(), int64(mapped[0].Value.Uint64()))
}

// machineBytes returns the machine's RAM, or 0 if that is unknown. It avoids /proc/meminfo, which systemd's ProcSubset
// hides.
func machineBytes() int64 {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 0
	}
	return int64(info.Totalram) * int64(info.Unit)
}

// budgetIn reads the limits from files in the file system `root`. The parameter `machine` is the machine's RAM, and `mapped`
// is the number of bytes that Go's runtime has mapped.
func budgetIn(root fs.FS, machine, mapped int64) Budget {
	b := Budget{}.AtMost(machine, "machine")
	for _, file := range cgroupFiles(root) {
		b = b.AtMost(numberAfter(textOf(root, file), ""), "cgroup")
	}

	limits := textOf(root, "/proc/self/limits")
	status := textOf(root, "/proc/self/status")
	for name, counted := range map[string]string{"Max data size": "VmData:", "Max address space": "VmSize:"} {
		if limit := numberAfter(limits, name); limit > 0 {
			// These limits also count mappings outside Go's runtime, including addresses that are never touched, such as
			// most of each thread's stack. Subtract those mappings.
			others := max(0, numberAfter(status, counted)<<10-mapped)
			b = b.AtMost(max(1, limit-others), "rlimit")
		}
	}
	return b
}

// cgroupFiles returns the files that may hold a memory limit of this process's cgroup, or of one of its ancestors.
func cgroupFiles(root fs.FS) (files []string) {
	mounts := textOf(root, "/proc/self/mountinfo")
	for line := range strings.Lines(textOf(root, "/proc/self/cgroup")) {
		// A line has the form "id:controllers:group".
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		for mount := range strings.Lines(mounts) {
			files = append(files, limitFiles(mount, controllers, group)...)
		}
	}
	return files
}

// limitFiles returns the files with the memory limits of a cgroup and its ancestors in one mount, which is a line of mountinfo.
// It returns nil if the mount does not contain that cgroup.
func limitFiles(mount, controllers, group string) (files []string) {
	f := strings.Fields(mount) // id parent device top point options … - type source options
	if len(f) < 10 {
		return nil
	}
	top := unescape(f[3])
	point := unescape(f[4])
	kind := f[len(f)-3]
	options := f[len(f)-1]

	var names []string
	switch {
	case kind == "cgroup2" && controllers == "":
		names = []string{"memory.max", "memory.high"} // Above memory.high, the kernel slows the process almost to a halt.
	case kind == "cgroup" && listsMemory(controllers) && listsMemory(options):
		names = []string{"memory.limit_in_bytes"}
	default:
		return nil
	}

	below, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(top, "/")+"/")
	if !inside {
		return nil
	}
	for dir := path.Clean("/" + below); ; dir = path.Dir(dir) {
		for _, name := range names {
			files = append(files, path.Join(point, dir, name))
		}
		if dir == "/" {
			return files
		}
	}
}

// unescape decodes a path of mountinfo.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace

func listsMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

func textOf(root fs.FS, file string) string {
	text, _ := fs.ReadFile(root, strings.TrimPrefix(file, "/")) // a missing file sets no limit
	return string(text)
}

// numberAfter returns the number that follows a label. It returns 0 if there is no number, as for "max" and "unlimited".
func numberAfter(text, label string) int64 {
	_, rest, _ := strings.Cut(text, label)
	words := strings.Fields(rest)
	if len(words) == 0 {
		return 0
	}
	n, _ := strconv.ParseInt(words[0], 10, 64)
	return n
}
