// Package fsm is the replicated state machine. It keeps records and their locks, tenants with plans, API keys and usage,
// webhook sources and events, the audit log, and the cluster's members.
//
// The package is pure: every node that applies the same entries in the same order gets the same results and the same
// [Machine.Digest]. So nothing here reads a clock, draws randomness, starts a goroutine, does I/O or lets the iteration
// order of a map reach a result. Time comes from the timestamp that the leader writes into each entry. The proposer draws
// tokens and ids, and sends them in the command. TestPurity refuses imports and calls that would break this.
//
// Each command has a file, <subject>_<verb>.go, with its fields, limits, encoding, rule and audit entry. command.go has a
// row for each. Each kind of state has a file with its type, its limits and its part of a snapshot; snapshot.go has a row
// for each. What several commands need stands with the state, so no command calls another. There are two exceptions:
// [Audited] carries one, and [ReportAttempt] disables the source of a destination that is gone.
//
// # States of a record
//
//	absent → locked → completed → expired (= absent)
//
// A lock lapses when the cluster clock reaches the end of its lease; no timer is involved. A late holder can still save its
// result, until another claim takes the lock over or somebody releases or deletes it. A lapsed lock is kept for at least
// ten minutes, however short its TTL.
//
// Apply checks for expiry whenever it looks something up. Each entry also removes expired records and a bounded number of
// locks, which only frees space: it never changes a result. Package [store] tells the whole way of an expired result.
//
// # Sources and destinations
//
// There is no type for a destination. A [Source] holds its first destination in its own fields, and each further destination is
// another Source, whose Parent names the first. The stored formats fix this. So code that visits all sources also meets the
// further destinations.
//
// # Memory and disk
//
// Locks are in memory. Completed records and events are in the rows of package [store], on the disk that the owner
// supplies. A read that the disk fails panics with a [store.Failure]. Functions that return an error return that instead.
//
// Most entries take a bounded amount of work, and a snapshot captures a list of pages and a view of the rows. A few steps grow with
// the state, such as [StartTerm], which visits every lock. docs/ARCHITECTURE.md lists them all.
//
// # Concurrency
//
// A Machine is not safe for concurrent use. Its owner never runs [Machine.Apply] beside a read, nor [Machine.Snapshot]
// beside anything. Three things may be used while Apply runs: the [Directory], which is immutable and replaced as a whole;
// the bytes of a [Record], which are never overwritten; and a captured [Snapshot], [EventLog], [DueLog] or [RecordLog].
package fsm
