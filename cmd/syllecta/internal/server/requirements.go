package server

import (
	"fmt"
	"log/slog"

	"github.com/syllecta/syllecta/cluster"
)

const (
	// fewestOpenFiles is what a node needs to start, and to serve one client.
	fewestOpenFiles = 32
	// A quarter of the open files, within these limits, is kept from clients: for tables, the log, peers and deliveries. A node that
	// cannot open a table must stop, and its clients would then do the same to the next leader.
	fewestReservedFiles, mostReservedFiles = 128, 4_096
)

// fitConnections returns how many connections the listeners may have together under a limit of open files. It warns if
// those are fewer than wanted.
func fitConnections(wanted, limit int, log *slog.Logger) (int, error) {
	if limit < fewestOpenFiles {
		return 0, fmt.Errorf("the limit of open files is %d, and a node needs at least %d; raise it to 65536 with `ulimit -n` or "+
			"LimitNOFILE. Nothing was changed", limit, fewestOpenFiles)
	}
	reserved := min(max(limit/4, fewestReservedFiles), mostReservedFiles)
	fit := max(limit-reserved, limit/4)
	if fit < wanted {
		log.Warn("the limit of open files allows fewer connections than --max-connections; raise it with `ulimit -n` or LimitNOFILE",
			"openFiles", limit, "connections", fit, "wantedConnections", wanted)
	}
	return fit, nil
}

// checkMemory logs if a node is full before it has any locks. It starts all the same, so that its results stay reachable.
func checkMemory(m cluster.Memory, log *slog.Logger) {
	if m.Reaches(cluster.MemoryFullPercent) {
		log.Error("the memory budget is too small even for an empty node; it refuses new claims, and may run out of memory. Give it 256 MiB or more",
			"budgetBytes", m.Budget, "usedBytes", m.Used)
	}
}
