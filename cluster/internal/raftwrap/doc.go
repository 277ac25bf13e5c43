// Package raftwrap stands between hashicorp/raft and its log store and transport. [Log] and [Transport] together keep a
// commit hidden until a majority has it on disk.
//
// The lists below name each defect of raft 1.8.0 that a node works around, in this package or in package cluster. The
// last line of an item names the file, the name in it that explains the workaround, and the tests. Package snaplog has its
// own list, of the defects in what a snapshot means for the log.
//
// # Elections and replication
//
//   - Heartbeats change the term beside the main goroutine. A candidate then counts old votes, and a term has two leaders.
//     (transport.go, Transport: TestLateVoteAfterHeartbeat, TestSimLateVotes, TestSimSlowDisks)
//   - VerifyLeader counts responses to heartbeats that were sent before the call, so a read may be stale.
//     (cluster/read_confirm.go, confirmTerm: TestSimReadsAreNeverStale, TestSimReplaysAreNeverStale)
//   - The leader's lease cannot change at run time, so a starved leader steps down although its followers respond.
//     (contacts.go, contacts: TestSimStrainedLeader)
//   - A transfer refuses writes while the successor catches up, and a second one can block for ever (hashicorp/raft #696).
//     (cluster/leader_transfer.go, askToLead: TestSimTransferCostsOneTimeout, TestSimTransferLeavesNothingBehind)
//   - Replication outlives its term, and may join the entries of two leaders in one request.
//     (transport.go, AppendEntries: TestNoEntriesAreSentForAnEndedTerm)
//   - A follower limits the commit index by its log instead of the request, and applies overruled entries.
//     (transport.go, limitCommit: TestSimOverruledEntryIsNeverApplied)
//   - The pipeline may stop for good after a follower has rejected entries (hashicorp/raft #612).
//     (cluster/open.go, maxRaftInFlight: TestReplicationAfterRefusals)
//   - Heartbeats do not end the pause after failures, so a follower that is back gets no entries for up to 10 s.
//     (transport.go, awaitReturn: TestSimReturnedNodeTakesOver)
//   - A leader stays as long as its heartbeats arrive, even if none of its entries do.
//     (cluster/raft_replication.go, restartReplication: TestSimStuckReplication, TestSimLeaderThatCannotStart)
//   - A follower's id is read without its lock. The id never changes, so the race detector is told to ignore that.
//     (.ci/race.suppressions, updateLastAppended: no test)
//
// # The log
//
//   - A leader replicates an entry only after its own flush, so a commit waits for two disks in a row.
//     (log.go, Log: TestSimFlushesInARow, TestCallsBehindAFlush, TestSimPowerFailsBeforeTheFlush)
//   - LogCache has no limit in bytes, and each compaction empties it.
//     (log_cache.go, logCache: TestLogCache)
//   - A request has no limit in bytes.
//     (filling.go, FillingTransport: TestRequestIsFilled, TestSimCatchingUpOverASlowLink)
//   - The queue of the state machine has no limit in bytes, so a follower that catches up runs out of memory.
//     (backlog.go, Backlog: TestBacklogIsBoundedInBytes, TestSimLargeEntriesWaitOnDisk)
//   - A leader whose disk hangs stays the leader (hashicorp/raft #503), and a node goes on after a failed write.
//     (cluster/logstore/guard.go, Guard: TestStoreHangIsFatal, TestStoreErrorIsFatal)
//   - NewRaft panics at an entry that it cannot read.
//     (cluster/node.go, startRaft: TestDamagedEntryIsRefused)
//
// # Snapshots
//
//   - While a leader is silent in the middle of a snapshot, its follower neither votes nor shuts down.
//     (cluster/node.go, endSilence: TestSilentSnapshot, TestShutdownAmidSnapshot)
//   - A start falls back from a damaged snapshot to an older one, and the metadata of a snapshot has no checksum.
//     (cluster/snapshot.go, openSnapshots: TestOlderSnapshotIsNeverOffered, TestEveryByteOfTheMetadata)
//   - The files of an unfinished snapshot stay after a crash, and after a failed write (orRemove in cluster/disk_ballast.go).
//     (cluster/snapshot.go, openSnapshots: TestUnfinishedSnapshotsAreRemoved, TestSnapshotWithoutSpace)
//   - NewRaft does not return why the state machine rejected a snapshot.
//     (cluster/raft_apply.go, restoreErr: no test)
//
// # Restoring a backup
//
//   - If the log ends just before a restored snapshot, a subtraction overflows, and raft copies that state again and again.
//     (cluster/raft_apply.go, Snapshot: TestSimRestoreIsNotCopied)
//   - The error of Restore does not say whether the state was replaced.
//     (cluster/restore.go, restoreError: TestRestoreOvertaken, TestSimRestoreStaysInItsTerm)
//   - Restore panics if the state machine rejects the backup.
//     (cluster/restore.go, checkBackup: TestRestoreRefusesDamage)
//   - Restore panics if raft shuts down meanwhile.
//     (cluster/node.go, close: TestSimShutdownDuringRestore)
package raftwrap
