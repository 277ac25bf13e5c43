package cluster

import (
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/logstore"
)

// numberInSizingGuide returns what the pattern's group matches in the guide.
func numberInSizingGuide(t *testing.T, pattern string) float64 {
	t.Helper()
	guide, err := os.ReadFile("../docs/tasks/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(pattern).FindSubmatch(guide)
	if found == nil {
		t.Fatalf("the sizing guide has no text that matches %s", pattern)
	}
	number, err := strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return number
}

// busyDisk returns the disk of a node with default settings, at a moment when its log and its outdated files are large.
func busyDisk(total, data int64) *diskState {
	// The entries since the last snapshot may reach twice the usual size, and those before it stay for followers. The first
	// and the last file of the log are only partly in use.
	const log = 3*snaplog.DefaultLogBytes + 2*logstore.DefaultSegmentBytes
	reserve := ballastSize(total) + ballastSize(total)/startShare
	outdated := data / storeShare
	// The working space is three memtables, and a usual compaction takes eight.
	compaction := 3 * rowstore.WorkingSpaceFor(0, total)

	d := &diskState{cfg: Config{DiskFreeFloor: DefaultDiskFreeFloor}}
	d.total.Store(total)
	d.store.Store(data)
	d.compactionSpace.Store(min(compaction, data))
	d.free.Store(total - data - outdated - log - reserve)
	return d
}

// TestDisksOfTheSizingGuideAreNotLow applies the condition of the warning disk_low, on which the alert SyllectaDiskLow fires, to
// the guide's smallest disk and to the disks that its formula gives.
func TestDisksOfTheSizingGuideAreNotLow(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	smallest := numberInSizingGuide(t, `give each node at least (\d+) GiB`) * gib
	base := numberInSizingGuide(t, `TTL in seconds × [\d.]+ \+ (\d+) GiB`) * gib
	factors := []float64{
		numberInSizingGuide(t, `TTL in seconds × ([\d.]+)`),
		numberInSizingGuide(t, `a factor of ([\d.]+) is enough`),
	}

	for _, factor := range factors {
		for _, data := range []int64{0, 100 * mib, 400 * mib, gib, 4 * gib, 14 * gib, 500 * gib} {
			total := int64(max(smallest, factor*float64(data)+base))
			d := busyDisk(total, data)
			if got, want := d.free.Load(), DiskLowFloors*d.floor(); got < want {
				t.Errorf("%d MiB of data with the factor %v: a disk of %d MiB has %d MiB free, want at least %d MiB",
					data/mib, factor, total/mib, got/mib, want/mib)
			}
		}
	}
}
