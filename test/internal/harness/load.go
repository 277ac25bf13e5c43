package harness

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// LoadConnections is how many connections a measurement keeps busy.
const LoadConnections = 64

// LoadWarmUp is how long a load runs before it is measured.
const LoadWarmUp = time.Second

// clockTick is the unit of times in /proc/PID/stat on Linux, regardless of the kernel's own tick rate.
const clockTick = 10 * time.Millisecond

// CPU returns the CPU time that all nodes have used, in user and system mode.
func (c *Cluster) CPU() (total time.Duration) {
	c.T.Helper()
	for _, n := range c.Nodes {
		raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Process.PID()))
		if err != nil {
			c.T.Fatal(err)
		}
		// The second field, the name in parentheses, may hold spaces; utime and stime are fields 14 and 15.
		_, rest, _ := strings.Cut(string(raw), ") ")
		fields := strings.Fields(rest)
		for _, field := range fields[11:13] {
			ticks, err := strconv.ParseInt(field, 10, 64)
			if err != nil {
				c.T.Fatal(err)
			}
			total += time.Duration(ticks) * clockTick
		}
	}
	return total
}

func LoadAverages(t *testing.T) string {
	t.Helper()
	raw, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(raw))[:3], " ")
}
