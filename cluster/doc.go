// Package cluster is one node of a Syllecta cluster. It runs raft with its log, stable and snapshot stores, the
// connections between nodes, and gossip. It offers proposals, linearizable reads and the cluster clock.
//
// # Parts
//
// A Node consists of parts (node.go). A part may use only those that stand before it there. So its fields tell what it
// can touch.
//
// # Writing
//
// Package internal/propose turns concurrent calls into log entries, and gives each call its result.
//
// The leader flushes an entry while its followers do, so a commit waits for one disk. raftwrap.Log says why
// nobody learns of a commit before a majority has it on disk.
//
// # Reading
//
// The leader asks the voters for their current term after a read has arrived. While a majority is still in the leader's
// term, no other leader can have been elected, and the leader has applied everything that was ever acknowledged. One round
// serves all reads that arrived before it began. It asks no more voters than a majority needs, unless one is silent. There
// is no leader lease: a paused machine would outlast it without noticing.
//
// A claim that would change nothing is served as such a read: a claim of a completed record, or of a lock that another
// caller holds (request_claim.go). So replays and polls write nothing to the log. The same holds for a result that is already saved or
// comes too late.
//
// # Time
//
// See clusterClock.
//
// # Identity and membership
//
// A node is identified by its id and by the id of its data directory (node_identity.go): a machine whose disk was emptied has
// forgotten its votes. Every connection between nodes begins with a hello that contains both and the cluster's id
// (transport_handshake.go). With certificates, connections use mutual TLS. Raft's connections and the peer service accept only members of
// the same cluster (transport_handshake.go). The join service accepts other nodes, too: nodes that bootstrap a cluster (bootstrap.go)
// or join one (join.go, join_service.go).
//
// A cluster is bootstrapped once. The node with the lowest id proposes a cluster id and the initial voters. Each of them
// saves its agreement to exactly one such proposal (bootstrap_binding.go), and only then raft is bootstrapped. From then on the
// cluster's id is part of the gossip label and of every hello, so two clusters never merge.
//
// A node that is recovered without a majority (recover.go) first takes a new cluster id. So it can neither follow nor lead
// nor remove its former peers. When another node says that this node was removed, this node believes only the leader or a
// majority of its own configuration (membership_removal.go). Former peers that come back and meet the recovered node serve no more
// (recover_superseded.go), and both sides report each other (recover_rivals.go).
//
// Gossip only finds addresses; raft dials ids (peer_addresses.go). The log decides who is a member: adding or removing one is first
// a command and then a change of raft's configuration. If that is interrupted in between, the leader completes it
// (membership.go). A node joins as a non-voter and becomes a voter once it is healthy.
//
// # Replicating
//
// Package raftwrap stands between raft and its log and transport. It also lists the defects of raft that a node works
// around. A node that gets too little processor time lengthens its timeouts (raft_timeouts.go).
//
// # Failing
//
// After an error of the log or stable store, nobody knows whether the write happened. A call that hangs leaves a leader that
// cannot commit. An entry that cannot be read must not be skipped. In all three cases the node reports
// the error through Fatal, and its process must end. One failure is an exception: a write that found no space left nothing
// behind, so the node releases the ballast and repeats it once (disk_ballast.go).
//
// # Reporting
//
// The status that nodes exchange also carries what operators ask about: each node's facts (status_facts.go) and the last hour
// (status_rates.go). So every node can tell them, also without a leader.
//
// # The log
//
// Package logstore keeps the log on disk. Snapshots limit its size. Package internal/snaplog decides when a snapshot is
// due, and which entries stay or go because of it.
package cluster
