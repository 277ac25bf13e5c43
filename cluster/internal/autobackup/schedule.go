package autobackup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// leaderTimeout is how long a backup that is due waits for a leader.
	leaderTimeout = 30 * time.Second
	// backupRetry is the pause after a failed backup.
	backupRetry = time.Minute
	// backupFullRetry is the pause after a backup that lacked disk space. It is long, because each attempt fills the disk
	// until only the minimum of free space is left.
	backupFullRetry = time.Hour
	// directoryRetry is the interval at which the node checks again whether an unwritable backup directory has become
	// writable. It is short, because such a check is far cheaper than a backup.
	directoryRetry = time.Second
)

// location is a place for backups: a directory or a bucket. In its methods, the parameter `own` lists the backups that this
// node has made of this cluster, oldest first.
type location interface {
	fmt.Stringer
	// list returns, oldest first, at least the backups whose names begin with prefix.
	list(ctx context.Context, prefix string) ([]StoredBackup, error)
	// evict is called before a backup, and may delete old backups so that the new one fits.
	evict(ctx context.Context, own []StoredBackup)
	save(ctx context.Context, info BackupInfo, write func(io.Writer) error) (name string, err error)
	// expire is called after a backup was saved, and deletes the backups above the limits.
	expire(ctx context.Context, own []StoredBackup) error
}

// Schedule makes the scheduled backups of a node. Its fields do not change after New.
type Schedule struct {
	Metrics Metrics
	Series  []*Series // one for each location: first the directory, then the bucket
	node    Node

	mu sync.Mutex // guards the published fields of all series; is held during Node.Publish
}

// Series makes the backups in one location. Its methods are not safe for concurrent use, so call them only while
// Schedule.Run is not running.
type Series struct {
	schedule *Schedule
	cfg      Config
	node     Node
	location location
	uploads  bool // the location is a bucket

	// The loop of the series owns these fields.
	saved      string   // the name of the last backup that was saved since the node started
	yielded    bool     // the last backup was aborted, because disk space or memory became short while it ran
	failing    bool     // the last backup failed, and the failure was logged
	removedIDs []string // the ids of the removed nodes when the location was last listed

	// These fields are published: they are passed to Node.Publish. The series writes them under Schedule.mu, and may read
	// its own fields without that lock.
	newest         StoredBackup
	others         OtherBackups
	removed        RemovedBackups
	uploadError    string
	directoryError string
}

// New returns the schedule for cfg. It registers the metrics only if cfg has a directory or a bucket.
func New(cfg Config, node Node) *Schedule {
	sc := &Schedule{Metrics: newMetrics(), node: node}
	if cfg.Dir != "" {
		dir := &directory{cfg: cfg, disks: node}
		sc.Series = append(sc.Series, &Series{schedule: sc, cfg: cfg, node: node, location: dir})
	}
	if cfg.Bucket != nil {
		store := &bucket{cfg.Bucket, cfg}
		sc.Series = append(sc.Series, &Series{schedule: sc, cfg: cfg, node: node, location: store, uploads: true})
	}
	if len(sc.Series) > 0 {
		sc.Metrics.register(cfg)
	}
	return sc
}

// Run makes a backup in each location whenever one is due, until ctx ends.
func (sc *Schedule) Run(ctx context.Context) {
	var loops sync.WaitGroup
	for _, s := range sc.Series {
		loops.Go(func() { s.run(ctx) })
	}
	loops.Wait()
}

func (s *Series) run(ctx context.Context) {
	// The directory is checked before the first backup is due, so that the operator learns of a fault soon after the start.
	if !s.awaitDirectory(ctx) {
		return
	}
	pause := s.untilBackup(ctx)
	for s.awaitBackup(ctx, pause) && s.awaitDirectory(ctx) {
		began := time.Now()
		takenAt, err := s.Backup(ctx)
		if ctx.Err() != nil {
			return
		}
		s.reportBackup(err)
		switch {
		case !takenAt.IsZero(): // The backup was saved. If only deleting old backups failed, another backup would not help.
			pause = max(0, s.cfg.Every-time.Since(began))
		case s.node.IsDiskFull(err):
			pause = min(backupFullRetry, s.cfg.Every)
		default:
			pause = min(backupRetry, s.cfg.Every)
		}
	}
}

// awaitDirectory waits until the node can write to the directory, and returns false if ctx ends first. While it waits, it
// publishes why the directory is unwritable. It also reports a failed backup once per retry interval, as if backups had been
// attempted. For a bucket, it returns at once.
func (s *Series) awaitDirectory(ctx context.Context) bool {
	dir, ok := s.location.(*directory)
	if !ok {
		return true
	}
	var reported time.Time
	for {
		err := dir.prepare(s.cfg.NodeID)
		s.schedule.publish(func() { s.directoryError = shortCause(err) })
		if err == nil {
			return true
		}
		if time.Since(reported) >= min(backupRetry, s.cfg.Every) {
			s.reportBackup(err)
			reported = time.Now()
		}
		if !ctxtime.Sleep(ctx, directoryRetry) {
			return false
		}
	}
}

// awaitBackup waits for the given pause, and returns false if ctx ends first. While it waits, it lists the location again
// from time to time, in two cases:
//
//   - A node was removed from the cluster.
//   - This node is warning about backups of another cluster or of a removed node. An operator may have deleted those
//     backups since the last listing.
func (s *Series) awaitBackup(ctx context.Context, pause time.Duration) bool {
	due := time.After(pause)
	for {
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-time.After(backupRetry):
			if s.others.Count+s.removed.Count > 0 || !slices.Equal(s.removedIDs, s.node.RemovedNodes()) {
				_, _ = s.Survey(ctx) // the next backup reports an error
			}
		}
	}
}

// untilBackup returns how long to wait for the first backup.
func (s *Series) untilBackup(ctx context.Context) time.Duration {
	own, err := s.Survey(ctx)
	if err != nil || len(own) == 0 {
		return 0
	}
	s.awaitLeader(ctx) // a node that has just started knows only its own clock
	return s.dueAfter(own[len(own)-1].TakenAt)
}

// awaitLeader reports whether the node has learned of a leader within leaderTimeout.
func (s *Series) awaitLeader(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return s.node.WaitLeader(ctx)
}

// dueAfter returns how long to wait after a backup that was made at takenAt. If takenAt is in the future, the next
// backup is due at once.
func (s *Series) dueAfter(takenAt time.Time) time.Duration {
	age := s.cfg.Date().Sub(takenAt)
	if age < 0 {
		return 0
	}
	return max(0, s.cfg.Every-age)
}

// Backup saves a backup, and removes the oldest ones above the limits. takenAt is zero if no backup was saved.
func (s *Series) Backup(ctx context.Context) (takenAt time.Time, err error) {
	if !s.awaitLeader(ctx) {
		return takenAt, fmt.Errorf("%w: there is no leader", propose.ErrUnavailable)
	}

	// A failed listing must not prevent the backup. After such a failure, the slice `own` is empty, so nothing is deleted.
	// If the listing after the backup fails too, its error is returned.
	own, _ := s.Survey(ctx)
	s.location.evict(ctx, own)

	var name string
	info, err := s.node.Capture(ctx, func(info BackupInfo, writePlain func(io.Writer) error) (err error) {
		name, err = s.location.save(ctx, info, func(w io.Writer) error { return s.write(ctx, w, writePlain) })
		return err
	})
	if err != nil {
		return takenAt, err
	}
	s.saved = name
	s.cfg.Log.Info("saved a scheduled backup", "file", name, "index", info.Index, "in", s.location.String())
	if own, err = s.Survey(ctx); err == nil {
		err = s.location.expire(ctx, own)
	}
	return info.TakenAt, err
}

// Survey lists the location, publishes the findings, and returns the backups that the node may delete, oldest first. Those
// are the backups that this node has made under the cluster's present id.
//
// The id protects the backups of other clusters, because a cluster never takes on the id of another one: a restore keeps the id
// of the running cluster, and a recovery creates a new id. So a new cluster never deletes the backups of the lost cluster that
// it replaces. Nor does a recovered copy of a cluster delete the backups of the original.
func (s *Series) Survey(ctx context.Context) (own []StoredBackup, err error) {
	self := s.cfg.NodeID
	clusterID := s.node.ClusterID()
	if clusterID == "" {
		return nil, nil
	}
	maker := s.cfg.ClusterName + "-" + self
	all, err := s.location.list(ctx, s.cfg.ClusterName+"-")
	if err != nil {
		return nil, err
	}

	var others OtherBackups
	for _, found := range all {
		if found.maker != maker || cmp.Or(found.nodeID, self) != self {
			continue // another node made it
		}
		if found.ClusterID == clusterID {
			own = append(own, found)
			continue
		}
		others = OtherBackups{
			Count:     others.Count + 1,
			Place:     s.location.String(),
			Newest:    found.Name,
			ClusterID: found.ClusterID,
			Recovered: Origin(found.ClusterID) == Origin(clusterID),
		}
	}
	if others.Count > 0 && others.Newest != s.others.Newest {
		s.cfg.Log.Warn("this cluster is new or was recovered, and backups of another cluster exist under this node's name; "+
			"if data was lost, restore the newest one; the node never deletes them, so move or delete them to clear this warning",
			"in", others.Place, "count", others.Count, "newest", others.Newest, "theirCluster", others.ClusterID, "cluster", clusterID)
	}

	own = withSavedLast(own, s.saved)
	newest := s.newest // the last backup still counts if somebody has moved its file away
	if len(own) > 0 {
		newest = own[len(own)-1]
	}

	s.removedIDs = s.node.RemovedNodes()
	removed := s.ofRemovedNodes(all, clusterID)
	s.schedule.publish(func() {
		s.newest = newest
		s.others = others
		s.removed = removed
	})
	return own, nil
}
