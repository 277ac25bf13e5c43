// Package raftwrap stands between hashicorp/raft and its log store and transport. [Log] and [Transport] together make sure that
// no commit becomes visible until a majority of the voters has the entry on disk.
//
// The lists below name each defect of raft 1.8.0 that a node works around, in this package or in package cluster. Each item
// ends with a reference of the form (file, declaration: tests). The comment of that declaration explains the workaround.
// Package snaplog lists the defects that concern snapshots and the log together.
//
// # Elections and replication
//
//   - Raft's handler for heartbeats changes the term concurrently with raft's main goroutine. A candidate can then count the
//     votes of an old term, so that a term has two leaders.
//     (transport.go, Transport: TestLateVoteAfterHeartbeat, TestSimLateVotes, TestSimSlowDisks)
//   - VerifyLeader counts responses to heartbeats that were sent before the call, so a read may be stale.
//     (cluster/read_confirm.go, confirmTerm: TestSimReadsAreNeverStale, TestSimReplaysAreNeverStale)
//   - The leader's lease cannot change at run time, so a leader that gets too little CPU time steps down although its
//     followers respond.
//     (contacts.go, contacts: TestSimStrainedLeader)
//   - The timeouts of an election are fixed, so no candidate wins if saving a vote takes longer.
//     (cluster/raft_timeouts.go, electionBackoff: TestSimSlowVotes, TestSimBackoffEnds, TestSimPartitionCausesNoBackoff)
//   - A new leader's lease starts while its followers may still be saving their votes.
//     (cluster/raft_timeouts.go, newLeaderPatience: TestSimNewLeaderOutlastsItsLease)
//   - A node grants a pre-vote for a term in which it has already voted, which splits the vote.
//     (elections.go, preVote: TestLatePreVoteIsDeniedOnce)
//   - A node denies its vote to a candidate whose joining or promotion it has missed, so a majority may never elect a leader.
//     (elections.go, asVoter: TestSimStaleVoter, TestSimBareMajority, TestVotesForUnknownCandidates)
//   - A node campaigns when a leader asks it to, even if it has been removed since.
//     (elections.go, checkCandidate: TestSimRemovedNodeCannotTakeOver)
//   - A node gets its own removal before that is committed, although the others may still need it for an election. Raft
//     also does not show whether its configuration is committed.
//     (removals.go, Removals: TestSimUncommittedRemoval, TestSimOverruledRemoval, TestSimBareMajority)
//   - During a transfer of leadership, raft refuses writes while the successor catches up. A second transfer can block for
//     ever (hashicorp/raft #696).
//     (cluster/leader_transfer.go, askToLead: TestSimTransferCostsOneTimeout, TestSimTransferLeavesNothingBehind)
//   - A candidate saves its own vote before it asks the nodes that follow it in the configuration, so a slow successor loses
//     if the leader adds an entry meanwhile.
//     (cluster/leader_transfer.go, awaitSlowVote: TestSimSlowHolderOfTheSecretsWins, TestSimOperatorTransfersToASlowNode)
//   - Shutdown waits for the replies to requests in flight, even those to a node that hangs.
//     (cluster/node.go, stopRaft: TestSimStopWithSlowSuccessors)
//   - A leader's replication keeps running after its term has ended, and may mix the entries of two leaders in one request.
//     (transport.go, AppendEntries: TestNoEntriesAreSentForAnEndedTerm)
//   - A follower caps the commit index at the end of its own log, instead of at the last entry of the leader's request. So it
//     can apply uncommitted entries that a later leader has replaced.
//     (transport.go, limitCommit: TestSimOverruledEntryIsNeverApplied)
//   - Pipelined replication may stop permanently after a follower has rejected entries (hashicorp/raft #612).
//     (cluster/open.go, maxRaftInFlight: TestReplicationAfterRefusals)
//   - Successful heartbeats do not end the backoff after failed replication, so a follower that has come back gets no entries
//     for up to 10 s.
//     (transport.go, awaitReturn: TestSimReturnedNodeTakesOver)
//   - A request for a vote is sent once, even if it meets an idle connection to a peer that has restarted.
//     (elections.go, pastStaleConns: TestElectionsGetPastStaleConnections, TestStaleRequestsAreRepeatedOnlyInTime)
//   - A restarted follower responds to nobody until it has queued its whole log for the state machine.
//     (replay.go, replay: TestSimWritesGoOnDuringAReplay, TestStepsOfAReplay)
//   - A leader keeps its leadership as long as its heartbeats arrive, even if none of its entries do.
//     (cluster/raft_replication.go, restartReplication: TestSimStuckReplication, TestSimLeaderThatCannotStart)
//   - Raft reads a follower's id without holding the mutex that guards it. The id never changes, so the race detector is told
//     to ignore that.
//     (.ci/race.suppressions, updateLastAppended: no test)
//
// # The log
//
//   - A leader replicates an entry only after flushing it to its own disk, so a commit waits for two flushes, one after the other.
//     (log.go, Log: TestSimFlushesInARow, TestCallsBehindAFlush, TestSimPowerFailsBeforeTheFlush)
//   - LogCache has no limit in bytes, and each compaction empties it.
//     (log_cache.go, logCache: TestLogCache)
//   - A request has no limit in bytes.
//     (filling.go, FillingTransport: TestRequestIsFilled, TestSimCatchingUpOverASlowLink)
//   - The queue of the state machine has no limit in bytes, so a follower that catches up runs out of memory.
//     (backlog.go, Backlog: TestBacklogIsBoundedInBytes, TestSimLargeEntriesWaitOnDisk)
//   - A leader whose disk hangs stays the leader (hashicorp/raft #503), and a node keeps running after a write to its disk has failed.
//     (cluster/logstore/guard.go, Guard: TestStoreHangIsFatal, TestStoreErrorIsFatal)
//   - NewRaft panics at an entry that it cannot read.
//     (cluster/node.go, startRaft: TestDamagedEntryIsRefused)
//
// # Snapshots
//
//   - If a leader stops sending in the middle of a snapshot, its follower keeps waiting, and can neither vote nor shut down.
//     (cluster/node.go, endSilence: TestSilentSnapshot, TestShutdownAmidSnapshot)
//   - If the newest snapshot is damaged, a starting node falls back to an older one. The metadata of a snapshot has no checksum.
//     (cluster/snapshot.go, openSnapshots: TestOlderSnapshotIsNeverOffered, TestEveryByteOfTheMetadata)
//   - The files of an unfinished snapshot stay after a crash, and after a failed write (orDiscard in cluster/internal/snapstore/store.go).
//     (cluster/snapshot.go, openSnapshots: TestUnfinishedSnapshotsAreRemoved, TestSnapshotWithoutSpace)
//   - A follower installs a snapshot that is older than its state, and applies the later entries again only with a new commit.
//     (cluster/raft_apply.go, replace: TestSimSnapshotBehindTheState)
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
