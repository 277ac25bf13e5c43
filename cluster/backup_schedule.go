package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// backupPatience is how long a backup that is due waits for a leader. backupRetry is the pause after a failed
	// backup, and backupFullRetry that after one without space: each attempt fills the disk to its floor.
	backupPatience  = 30 * time.Second
	backupRetry     = time.Minute
	backupFullRetry = time.Hour
	// directoryRetry is how often the node tries a directory to which it cannot write. That is far cheaper than a backup.
	directoryRetry = time.Second
)

// backupPlace is the directory or the bucket. own are the backups that this node has made of this cluster, oldest first.
type backupPlace interface {
	fmt.Stringer
	// list returns, oldest first, at least the backups whose names begin with prefix.
	list(ctx context.Context, prefix string) ([]StoredBackup, error)
	// makeRoom is called before a backup, and expire after one that was saved.
	makeRoom(ctx context.Context, own []StoredBackup)
	save(ctx context.Context, info BackupInfo, write func(io.Writer) error) (name string, err error)
	expire(ctx context.Context, own []StoredBackup) error
}

// BackupFacts say what is wrong with a node's scheduled backups.
type BackupFacts struct {
	// Bucket is the URL of the bucket, if the time and the size in Facts are of its newest backup.
	Bucket string
	// UploadError says why the last upload, or the rotation after it, has failed, or why the present one waits.
	UploadError string
	// DirectoryError names the directory, and says why the node cannot write to it.
	DirectoryError string
	Others         OtherBackups
	Removed        RemovedBackups
}

// OtherBackups are the backups that a node finds under its own name, but that are of another cluster. It never deletes them.
type OtherBackups struct {
	Count int64
	Place string // the directory, or the URL of the bucket
	// Newest is the name of the newest, and ClusterID its cluster. Recovered says that a recovery has parted the two clusters.
	Newest, ClusterID string
	Recovered         bool
}

// backupSchedule is the state of a node's scheduled backups.
type backupSchedule struct {
	lastSuccess   prometheus.Gauge
	failures      prometheus.Counter
	uploadFailing prometheus.Gauge
	others        prometheus.Gauge
	removed       prometheus.Gauge
	clusterID     func() string // "" until the node belongs to a cluster

	mu     sync.Mutex // guards what the series have found
	series []*backupSeries
}

// backupSeries are the backups in one place. Each has a loop of its own, so that a store that hangs delays no backup on the disk.
type backupSeries struct {
	yielded    bool // the last backup ended for a new shortage
	place      backupPlace
	uploads    bool
	failing    bool     // the last backup failed, and the failure was logged
	removedIDs []string // the removed nodes at the last listing

	newest         StoredBackup
	others         OtherBackups
	removed        RemovedBackups
	uploadError    string
	directoryError string
}

func (cfg Config) schedulesBackups() bool { return cfg.BackupDir != "" || cfg.BackupBucket != nil }

func newBackupSchedule(cfg Config, log *slog.Logger, clusterID func() string) *backupSchedule {
	s := &backupSchedule{
		clusterID: clusterID,
		lastSuccess: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backup_last_success_timestamp_seconds",
			Help: "When the newest scheduled backup of this node was made, in Unix seconds; 0 if there is none. " +
				"With a directory and a bucket, it is the earlier of their times.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "syllecta_backup_failures_total",
			Help: "Scheduled backups that failed, or were skipped because no leader could be reached.",
		}),
		uploadFailing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backup_upload_failing",
			Help: "1 if the last upload of a backup to the bucket has failed, or the rotation after it.",
		}),
		others: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backups_of_other_clusters",
			Help: "Backups under this node's name that are of another cluster, and that it never deletes.",
		}),
		removed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backups_of_removed_nodes",
			Help: "Backups of nodes that were removed from the cluster, which no node deletes.",
		}),
	}
	if cfg.BackupDir != "" {
		s.series = append(s.series, &backupSeries{place: &backupDirectory{cfg: cfg, log: log}})
	}
	if cfg.BackupBucket != nil {
		s.series = append(s.series, &backupSeries{place: &backupBucket{cfg.BackupBucket, cfg}, uploads: true})
	}
	if cfg.schedulesBackups() {
		cfg.Metrics.MustRegister(s.lastSuccess, s.failures, s.uploadFailing, s.others, s.removed, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "syllecta_backup_interval_seconds",
			Help: "Time between two scheduled backups.",
		}, cfg.BackupEvery.Seconds))
	}
	return s
}

// runBackups makes a backup in each place whenever one is due, until ctx ends.
func (b *backups) runBackups(ctx context.Context) {
	var loops sync.WaitGroup
	for _, s := range b.schedule.series {
		loops.Go(func() { b.runSeries(ctx, s) })
	}
	loops.Wait()
}

func (b *backups) runSeries(ctx context.Context, s *backupSeries) {
	// The directory is checked before the first backup is due, so that the operator learns of a fault soon after the start.
	if !b.awaitDirectory(ctx, s) {
		return
	}
	for pause := b.untilBackup(ctx, s); b.awaitBackup(ctx, s, pause) && b.awaitDirectory(ctx, s); {
		takenAt, err := b.makeBackup(ctx, s)
		if ctx.Err() != nil {
			return
		}
		b.reportBackup(s, err)
		switch {
		case !takenAt.IsZero(): // also if the rotation has failed, which more backups would not mend
			pause = b.dueAfter(takenAt)
		case errors.Is(err, ErrStorageFull) && !errors.Is(err, ErrMemoryFull):
			pause = min(backupFullRetry, b.cfg.BackupEvery)
		default:
			pause = min(backupRetry, b.cfg.BackupEvery)
		}
	}
}

// awaitDirectory waits until the node can write to the directory of a series, and reports whether that was before ctx ended. Meanwhile
// it publishes the cause, and counts a failure as often as a failed backup would be repeated. A bucket needs no wait.
func (b *backups) awaitDirectory(ctx context.Context, s *backupSeries) bool {
	dir, ok := s.place.(*backupDirectory)
	if !ok {
		return true
	}
	var reported time.Time
	for {
		err := dir.prepare(string(b.roster.self))
		b.publishBackups(func() { s.directoryError = shortCause(err) })
		if err == nil {
			return true
		}
		if time.Since(reported) >= min(backupRetry, b.cfg.BackupEvery) {
			b.reportBackup(s, err)
			reported = time.Now()
		}
		if !ctxtime.Sleep(ctx, directoryRetry) {
			return false
		}
	}
}

// awaitBackup reports whether the pause has ended before ctx. Meanwhile it notices when a node is removed, and when
// the backups that the node warns of are gone.
func (b *backups) awaitBackup(ctx context.Context, s *backupSeries, pause time.Duration) bool {
	for due := time.After(pause); ; {
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-time.After(backupRetry):
			if s.others.Count+s.removed.Count > 0 || !slices.Equal(s.removedIDs, b.removedIDs()) {
				_, _ = b.survey(ctx, s) // the next backup reports an error
			}
		}
	}
}

// untilBackup returns how long to wait for the first backup.
func (b *backups) untilBackup(ctx context.Context, s *backupSeries) time.Duration {
	own, err := b.survey(ctx, s)
	if err != nil || len(own) == 0 {
		return 0
	}
	return b.dueAfter(own[len(own)-1].TakenAt)
}

// dueAfter returns the time until BackupEvery after a backup. If that has a date in the future, the next one is due now.
func (b *backups) dueAfter(takenAt time.Time) time.Duration {
	age := b.wall().Sub(takenAt)
	if age < 0 {
		return 0
	}
	return max(0, b.cfg.BackupEvery-age)
}

// makeBackup saves a backup, and removes the oldest ones above the limits. takenAt is zero if no backup was saved.
func (b *backups) makeBackup(ctx context.Context, s *backupSeries) (takenAt time.Time, err error) {
	waiting, cancel := context.WithTimeout(ctx, backupPatience)
	defer cancel()
	if _, ok := b.peers.WaitLeader(waiting); !ok {
		return takenAt, fmt.Errorf("%w: there is no leader", ErrUnavailable)
	}
	// A failed listing must not prevent the backup. Then own is empty, so nothing is deleted, and the second listing reports the failure.
	own, _ := b.survey(ctx, s)
	s.place.makeRoom(ctx, own)
	var name string
	info, err := b.captured(ctx, func(info BackupInfo, state *fsm.Snapshot) (err error) {
		name, err = s.place.save(ctx, info, func(w io.Writer) error {
			w, err := b.yielding(s, w)
			if err != nil {
				return err
			}
			return b.writeScheduled(&boundWriter{ctx, w}, info, state)
		})
		return err
	})
	if err != nil {
		return takenAt, err
	}
	b.log.Info("saved a scheduled backup", "file", name, "index", info.Index, "in", s.place.String())
	if own, err = b.survey(ctx, s); err == nil {
		err = s.place.expire(ctx, own)
	}
	return info.TakenAt, err
}

// survey lists a place, publishes what it has found, and returns the backups that the node may delete, oldest first: those that it
// has made under the cluster's present id. A restore keeps the id of the running cluster, and a recovery makes a new one. So the
// backups of a lost cluster stay, and so do those of a cluster of which a copy was recovered elsewhere.
func (b *backups) survey(ctx context.Context, s *backupSeries) (own []StoredBackup, err error) {
	self, clusterID := string(b.roster.self), b.schedule.clusterID()
	if clusterID == "" {
		return nil, nil
	}
	maker := b.cfg.ClusterName + "-" + self
	all, err := s.place.list(ctx, b.cfg.ClusterName+"-")
	if err != nil {
		return nil, err
	}
	newest := s.newest // it was made, even if somebody has moved it away
	var others OtherBackups
	for _, found := range all {
		switch {
		case found.maker != maker || cmp.Or(found.nodeID, self) != self:
		case found.ClusterID == clusterID:
			own, newest = append(own, found), found
		default:
			others = OtherBackups{others.Count + 1, s.place.String(), found.Name, found.ClusterID, originOf(found.ClusterID) == originOf(clusterID)}
		}
	}
	if others.Count > 0 && others.Newest != s.others.Newest {
		b.log.Warn("this node's cluster is new or was recovered, and there are backups of another cluster under the node's name; "+
			"if data was lost, restore the newest; the node never deletes them, and warns until they are moved or deleted",
			"in", others.Place, "count", others.Count, "newest", others.Newest, "theirCluster", others.ClusterID, "cluster", clusterID)
	}
	s.removedIDs = b.removedIDs()
	removed := b.ofRemovedNodes(s, all, clusterID)
	b.publishBackups(func() { s.newest, s.others, s.removed = newest, others, removed })
	return own, nil
}

// reportBackup counts a failure, and logs the first one of a row.
func (b *backups) reportBackup(s *backupSeries, err error) {
	switch {
	case err != nil:
		b.schedule.failures.Inc()
		if !s.failing {
			b.log.Error("a scheduled backup failed; retrying without another message", "error", err)
		}
	case s.failing:
		b.log.Info("scheduled backups work again", "in", s.place.String())
	}
	s.failing = err != nil
	if s.uploads && !errors.Is(err, ErrUnavailable) { // without a leader there was no upload
		b.publishUploadError(s, err)
	}
}

// reportWait shows why an upload waits for the store, or with nil that it goes on. The failure of an earlier upload stays visible.
func (b *backups) reportWait(s *backupSeries, err error) {
	if err != nil && s.uploadError == "" {
		b.log.Warn("an upload waits for the store", "in", s.place.String(), "error", err)
	}
	if err != nil || !s.failing {
		b.publishUploadError(s, err)
	}
}

func (b *backups) publishUploadError(s *backupSeries, err error) {
	b.publishBackups(func() { s.uploadError = shortCause(err) })
}

// shortCause returns as much of an error as the node tells its peers, and "" for nil.
func shortCause(err error) string {
	if err == nil {
		return ""
	}
	cause, _, _ := strings.Cut(err.Error(), "\n")
	return strings.ToValidUTF8(cause[:min(len(cause), snaplog.MaxErrorBytes)], "")
}

// publishBackups makes a change to a series, and updates the facts and the metrics. The place that is furthest behind gives the time,
// so that a backup on the disk does not hide a late upload.
func (b *backups) publishBackups(change func()) {
	schedule := b.schedule
	schedule.mu.Lock()
	defer schedule.mu.Unlock()
	change()
	var facts BackupFacts
	var others, removed, atMs int64
	behind := schedule.series[0]
	for _, s := range schedule.series {
		if s.newest.TakenAt.Before(behind.newest.TakenAt) {
			behind = s
		}
		facts.UploadError, facts.Others = cmp.Or(facts.UploadError, s.uploadError), cmp.Or(facts.Others, s.others)
		facts.DirectoryError = cmp.Or(facts.DirectoryError, s.directoryError)
		facts.Removed = cmp.Or(facts.Removed, s.removed)
		others, removed = others+s.others.Count, removed+s.removed.Count
	}
	if behind.uploads {
		facts.Bucket = behind.place.String()
	}
	if !behind.newest.TakenAt.IsZero() {
		atMs = behind.newest.TakenAt.UnixMilli()
	}
	schedule.lastSuccess.Set(float64(atMs / 1000))
	schedule.others.Set(float64(others))
	schedule.removed.Set(float64(removed))
	schedule.uploadFailing.Set(float64(min(1, len(facts.UploadError))))
	b.peers.facts.update(func(f *Facts) { f.BackupAtMs, f.BackupBytes, f.Backups = atMs, behind.newest.Bytes, facts })
}
