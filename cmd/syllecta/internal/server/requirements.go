package server

import (
	"fmt"
	"log/slog"

	"github.com/syllecta/syllecta/cluster"
)

const (
	// fewestOpenFiles is the number of open files that a node needs to start and to serve one client.
	fewestOpenFiles = 32
	// A node must stop if it cannot open a table file of its store. If connections could use up the process's limit of open
	// files, clients could stop the leader by opening many connections, and then stop each new leader in the same way. So a
	// quarter of that limit is reserved for the store's tables, the Raft log, peers and deliveries. The reserve is at least
	// fewestReservedFiles and at most mostReservedFiles.
	fewestReservedFiles = 128
	mostReservedFiles   = 4_096
)

// fitConnections returns how many connections all listeners together may have under a limit of open files. It logs a warning
// if that number is less than wanted.
func fitConnections(wanted, limit int, log *slog.Logger) (int, error) {
	if limit < fewestOpenFiles {
		return 0, fmt.Errorf("the open file limit is %d, but a node needs at least %d; raise it to 65536 with `ulimit -n` or "+
			"LimitNOFILE. Nothing was changed", limit, fewestOpenFiles)
	}
	reserved := min(max(limit/4, fewestReservedFiles), mostReservedFiles)
	fit := max(limit-reserved, limit/4)
	if fit < wanted {
		log.Warn("the open file limit allows fewer connections than --max-connections; raise it with `ulimit -n` or LimitNOFILE",
			"openFiles", limit, "connections", fit, "wantedConnections", wanted)
	}
	return fit, nil
}

// checkMemory logs an error if a node's memory budget is used up before the node has any locks. The node starts anyway, so
// that clients can still read the saved results.
func checkMemory(m cluster.Memory, log *slog.Logger) {
	if m.Reaches(cluster.MemoryFullPercent) {
		log.Error("the memory budget is too small even for an empty node; it rejects new claims, and may run out of memory. "+
			"Give it 256 MiB or more",
			"budgetBytes", m.Budget, "usedBytes", m.Used)
	}
}
