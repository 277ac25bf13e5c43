// Package memory tells how much memory this process may use, and how much it needs now.
package memory

import "runtime/metrics"

// Budget is the number of bytes that Go's runtime may use, and the source of that limit. The zero value means no limit.
type Budget struct {
	Bytes  int64
	Source string // "setting", "cgroup", "rlimit" or "machine"
}

// AtMost returns the smaller of two budgets: b, and a budget with the given bytes and source. If bytes is 0, it sets no
// limit, and AtMost returns b.
func (b Budget) AtMost(bytes int64, source string) Budget {
	if bytes > 0 && (b.Bytes == 0 || bytes < b.Bytes) {
		return Budget{bytes, source}
	}
	return b
}

// Used returns the memory that a garbage collection would not free. For the heap, it uses the live objects as of the last
// collection. The resident size is unsuitable because it includes garbage, which may fill any budget.
func Used() int64 {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	total := value(0)
	released := value(1)
	free := value(2)
	objects := value(3)
	live := value(4)
	return total - released - free - objects + live
}
