// Package fsm is the replicated state machine. It keeps records and their locks, tenants with plans, API keys and usage,
// webhook sources and events, the audit log, and the cluster's members.
//
// The package is pure: every node that applies the same entries in the same order gets the same results and the same
// [Machine.Digest]. So nothing here reads a clock, draws randomness, starts a goroutine, does I/O or lets the iteration
// order of a map reach a result. Time comes from the timestamp that the leader writes into each entry. The proposer draws
// tokens and ids, and sends them in the command. TestPurity refuses imports and calls that would break this.
//
// Each kind of state has a file, such as plan.go, with its type, its limits, its commands and its section of a snapshot. A large
// subject has further files, <subject>_<job>.go, such as record_claim.go. A command's fields, limits, encoding, rule and audit
// entry stand together. The table in command.go lists all commands, and the table in snapshot.go lists all sections.
//
// Commands do not call each other. Code that several commands need is in the file for the state that it works on. Three
// commands are exceptions:
//
//   - [Audited] carries another command.
//   - [ReportAttempt] uses a [PutSource] to disable a destination that is gone.
//   - [ReplayTo] replays a webhook to a chosen destination. If that destination already has an event for the webhook, ReplayTo
//     uses a [ReplayEvents] to replay that event.
//
// # Terms
//
//   - The proposer is the node that creates a command and proposes it to Raft.
//   - The cluster clock measures leases, TTLs and retentions. A date is a wall-clock time in Unix milliseconds, which is what
//     people are shown. [Directory.WallMs] converts a time of the cluster clock to a date.
//   - A feature level selects the formats and rules that all nodes know; see [FeatureLevel]. The rules of older levels stay in the
//     code, because an entry that was written at an older level must have the same result whenever it is applied again.
//   - A webhook is one request of a provider. Each destination that takes it gets its own [Event].
//   - A dedupe record is a completed record in an internal scope. It remembers a provider's event id for one destination, so that
//     the event is recognised as a duplicate if the provider sends it again.
//   - An event is settled if it was delivered or ignored. It is parked if it is a dead letter, or if it is held because it
//     exceeded the limit of the tenant's plan. It has ended if it is settled or parked, which means that no attempt is scheduled.
//
// # Stored formats
//
// A command or a stored object declares its format once, in a method named fields:
//
//	func (t *Tenant) fields(f *codec) {
//		f.text(&t.Slug, 1, MaxSlugBytes, "slug")
//		f.bool(&t.Suspended, "suspended")
//		if f.since(Level6) {
//			f.bool(&t.HashAuditKeys, "hash audit keys")
//		}
//	}
//
// The same list writes the fields, reads them and checks their limits, depending on the codec that it is given. The bytes have no
// names or tags, so the order of the calls is the format. A new field goes at the end, behind since, and reads as zero from
// older data.
//
// A format's version is the feature level that last added to it. A snapshot is written in the versions of the cluster's level.
// A command is written in the oldest version that holds its non-zero fields, and that determines its [RequiredLevel]. So older
// nodes can apply a command until somebody uses its new field.
//
// The commands about a single record have handwritten encoders instead, because they must not allocate. Saved results, the
// store's other rows, the digest, and the sections that name their versions in the table `sections` have their own encodings, too.
//
// # States of a record
//
//	absent → locked → completed → expired (= absent)
//
// A lock lapses when the cluster clock reaches the end of its lease; no timer is involved. A late holder can still save its
// result, until another claim takes the lock over or somebody releases or deletes it. A lapsed lock is kept for at least
// ten minutes, however short its TTL.
//
// Apply checks for expiry whenever it looks something up. Applying an entry also removes expired records and a bounded number
// of expired locks. That removal only frees space, and never changes the outcome of a command. Package [store] describes all
// steps that remove an expired record.
//
// # Sources and destinations
//
// There is no type for a destination. A [Source] holds its first destination in its own fields. Each further destination is
// stored as another Source, whose Parent is the original Source. This design cannot change, because the stored formats depend
// on it. So code that visits all sources also meets the further destinations.
//
// # Memory and disk
//
// Locks are in memory. Completed records and events are on disk, in the rows of package [store]. The code that creates the
// [Machine], called its owner, supplies the disk. If a read from the disk fails, the machine panics with a [store.Failure].
// Functions that return an error return the failure instead.
//
// Most entries take a bounded amount of work. Taking a snapshot captures only a list of the memory pages that hold the locks,
// and a view of the rows. A few steps take longer as the state grows, such as [StartTerm], which visits every lock.
// docs/internals/design.md lists all those steps.
//
// # Concurrency
//
// A Machine has no lock, and is not safe for concurrent use. Its owner never runs [Machine.Apply] concurrently with a read, nor
// [Machine.Snapshot] concurrently with any other call. Where a method says that several calls may run at once, it only reads, and
// may run concurrently with other reads, but not with Apply.
//
// Three things may be used while Apply runs: the [Directory], which is immutable and replaced as a whole; the bytes of a
// [Record], which are never overwritten; and a captured [Snapshot], [EventLog], [DueLog], [RecordLog] or [PendingStep].
package fsm
