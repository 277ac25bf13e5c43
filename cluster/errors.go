package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/syllecta/syllecta/cluster/internal/propose"
)

// What a call on a Node can fail with. The first group means that nothing was applied and the call may be repeated
// anywhere; ErrOutcomeUnknown alone means that it may have been.
var (
	// ErrNotLeader: this node does not lead. See Node.Leader for who does.
	ErrNotLeader = propose.ErrNotLeader
	// ErrBusy: the proposal queue is full, or the tenant has used its share of it.
	ErrBusy = propose.ErrBusy
	// ErrStorageFull: free disk space is below the floor. Claims, new events and results without a lock are rejected;
	// other results are still saved while they fit.
	ErrStorageFull = errors.New("free disk space is below the floor")
	// ErrDiskSpent is an ErrStorageFull for the result of a held lock.
	ErrDiskSpent = fmt.Errorf("%w, and too little is left for this result; the lock stays, so save the result again later", ErrStorageFull)
	// ErrMemoryFull: the leader, or every majority, lacks memory. It has the effects of ErrStorageFull, and errors.Is takes
	// it for that, too.
	ErrMemoryFull error = memoryFull("memory is nearly full: no locks are granted and no records created until there is room; " +
		"results for locks are still saved")
	errMemorySpent error = memoryFull("memory is full: no locks are granted and no results saved until there is room")
	// ErrClosed: the node is shutting down and did not accept the call.
	ErrClosed = errors.New("the node is closed")
	// ErrUnavailable: the time ran out before anything was proposed, or no quorum confirmed a read.
	ErrUnavailable = propose.ErrUnavailable

	// ErrRemoved: this node was removed from the cluster. Fatal delivers it once; later, Open returns it.
	ErrRemoved = errors.New("this node was removed from its cluster")

	// ErrOutcomeUnknown: the command may have been applied or not. Repeating a claim with the same owner is safe.
	ErrOutcomeUnknown = propose.ErrOutcomeUnknown
)

// memoryFull is an ErrMemoryFull. Its text is meant for the client.
type memoryFull string

func (e memoryFull) Error() string { return string(e) }

func (memoryFull) Is(target error) bool { return target == ErrMemoryFull || target == ErrStorageFull }

// diskSpent is an ErrDiskSpent with another text for the client.
type diskSpent string

func (e diskSpent) Error() string { return string(e) }

func (diskSpent) Unwrap() error { return ErrDiskSpent }

// Reason is the machine-readable part of a Refusal.
type Reason string

// The reasons of a Refusal.
const (
	ReasonUnknownNode    Reason = "unknown_node"
	ReasonRemovedNode    Reason = "retired_node"   // the node was removed; its id is never used again
	ReasonDifferentDisk  Reason = "different_disk" // a member's id with another data directory
	ReasonOtherCluster   Reason = "other_cluster"  // a node, or a backup, of another cluster
	ReasonUnreachable    Reason = "unreachable"    // the node does not answer
	ReasonNotCaughtUp    Reason = "not_caught_up"  // the node is too far behind to do what was asked
	ReasonNoVote         Reason = "no_vote"        // the node is a non-voter
	ReasonQuorumAtRisk   Reason = "quorum_at_risk" // too few healthy voters would be left
	ReasonChangePending  Reason = "change_pending" // another change of the members is in progress
	ReasonBadSnapshot    Reason = "bad_snapshot"   // damaged, cut off, or no backup at all
	ReasonNewerSnapshot  Reason = "newer_snapshot" // written by a newer release
	ReasonOldRelease     Reason = "old_release"    // the node cannot read the cluster's log
	ReasonTooManyMembers Reason = "too_many_members"
	ReasonDeliveriesHeld Reason = "deliveries_held" // by a setting of the leader
	ReasonUpgradePending Reason = "upgrade_pending" // some members run a release that cannot apply the command
	ReasonLivingMembers  Reason = "living_members"  // a recovery would leave out members that respond
)

// Refusal is why a request was rejected. Nothing was changed.
type Refusal struct {
	Reason Reason
	Detail string // what, why, and the next step
}

func (r *Refusal) Error() string { return r.Detail }

func refuse(reason Reason, format string, args ...any) error {
	return &Refusal{reason, fmt.Sprintf(format, args...)}
}

// refusalOf returns the refusal in err, if there is one.
func refusalOf(err error) (*Refusal, bool) {
	var r *Refusal
	return r, errors.As(err, &r)
}

// failure receives the error after which this process must end.
type failure struct {
	log    *slog.Logger
	once   sync.Once
	errors chan error // delivers the first one
}

func newFailure(log *slog.Logger) *failure { return &failure{log: log, errors: make(chan error, 1)} }

func (f *failure) report(err error) {
	f.once.Do(func() {
		f.log.Error("this node must stop", "error", err)
		f.errors <- err
	})
}
