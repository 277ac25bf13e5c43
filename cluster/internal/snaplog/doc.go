// Package snaplog decides what a snapshot means for the log: when the next snapshot is due, which entries must stay although a
// snapshot covers them, and which entries must go because a snapshot contradicts them. Package snapstore has the files.
//
//   - [Store] is the snapshot store that raft gets. It knows the last snapshot, the last committed snapshot, and the snapshots
//     that were sent to followers. A new snapshot comes from the state machine ([Persister]), from the leader, or from an
//     operator ([Backup]).
//   - [Compaction] counts how much the log has grown since the last snapshot, and says when the next snapshot is due.
//   - [Watch] checks a leader's requests and raft's use of the log against the last snapshot.
//
// A restored snapshot is one that was made from an operator's backup. An overruled entry is an uncommitted entry of a failed
// leader, at whose index a later leader has written another entry.
//
// Raft reaches the log through three layers, in this order: [Watch.Log] hides the entries up to a restored snapshot, raftwrap.Log
// caches and flushes, and [Store.KeepLog] limits compaction.
//
// Code that changes which snapshot is the last, or that compacts the log, holds the mutex restoredState.ending. A caller that
// also needs the mutex Watch.storing locks restoredState.ending first.
//
// The lists below name each defect of raft 1.8.0 that this package works around; package raftwrap lists raft's other defects.
// The last line of an item names three things: a file, the declaration in that file whose comment explains the workaround, and
// the tests. Tests that need a whole node are in package cluster.
//
// # Snapshots
//
//   - Compaction removes the entries after a snapshot that is being sent, so a follower may need one snapshot after another.
//     (kept.go, sentSnapshots: TestSimCatchUpUnderLoad)
//   - A follower that receives a snapshot keeps its old log, even if that log does not lead up to the snapshot. If it later
//     becomes leader, it sends overruled entries from that log.
//     (fit.go, dropDetached: TestDetachedLog, TestSimOverruledBeforeSnapshot)
//   - A follower checks the entries that follow a snapshot only against its log, and not against the snapshot. So it may reject
//     those entries for ever.
//     (overtaken.go, adjoin: TestAdjoin, TestSimOverruledBehindSnapshot)
//   - A follower rejects entries that it has compacted, so a leader that has walked back too far in its log never advances again.
//     (covered.go, SkipCovered: TestSimLeaderWalksBackBehindASnapshot)
//   - The snapshot that is completed last counts as the newest, even if its state is older.
//     (overtaken.go, admit: TestSimOwnSnapshotEndsLater)
//
// # Restoring a backup
//
//   - A restored snapshot counts as committed at once. The node that restored it keeps the restored state, even if the majority
//     goes on without that snapshot.
//     (overtaken.go, Watch: TestRestoreOvertaken, TestSimRestoresKeepTheWayBack)
//   - The log up to a restored snapshot stays in use, so a leader may send old entries instead of the snapshot.
//     (overtaken.go, sealedLog: TestGap, TestSimNoEntriesFromBeforeRestore)
package snaplog
