package autobackup

import (
	"cmp"
	"errors"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
)

// BackupFacts is the part of a node's status that says what is wrong with its scheduled backups.
type BackupFacts struct {
	// Bucket says where the backup is whose time and size the node's status shows. It is the URL of the bucket, or "" if
	// that backup is in a directory.
	Bucket string
	// UploadError says why the last upload failed, why the deletion of old backups after that upload failed, or why the
	// current upload is waiting.
	UploadError string
	// DirectoryError names the directory, and says why the node cannot write to it.
	DirectoryError string
	Others         OtherBackups
	Removed        RemovedBackups
}

// OtherBackups are the backups that have this node's name, but belong to another cluster. The node never deletes them.
type OtherBackups struct {
	Count     int64
	Place     string // the directory, or the URL of the bucket
	Newest    string // the name of the newest backup
	ClusterID string // the cluster of the newest backup
	Recovered bool   // a recovery has split that cluster from this one
}

// Metrics are the metrics of a schedule.
type Metrics struct {
	LastSuccess   prometheus.Gauge
	Failures      prometheus.Counter
	UploadFailing prometheus.Gauge
	Others        prometheus.Gauge
	Removed       prometheus.Gauge
}

func newMetrics() Metrics {
	return Metrics{
		LastSuccess: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backup_last_success_timestamp_seconds",
			Help: "Unix time of this node's latest scheduled backup; 0 if there is none. If both a directory and a bucket are configured, " +
				"the earlier of their two times.",
		}),
		Failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "syllecta_backup_failures_total",
			Help: "Scheduled backups that failed, or were skipped because no leader was reachable.",
		}),
		UploadFailing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backup_upload_failing",
			Help: "1 if the backup directory is not writable, or if the last upload to the bucket or the deletion of old backups after it failed.",
		}),
		Others: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backups_of_other_clusters",
			Help: "Backups that are stored under this node's name but belong to another cluster. The node never deletes them.",
		}),
		Removed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_backups_of_removed_nodes",
			Help: "Backups made by nodes that have been removed from the cluster. They are never deleted automatically.",
		}),
	}
}

func (m Metrics) register(cfg Config) {
	interval := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "syllecta_backup_interval_seconds",
		Help: "Interval between scheduled backups.",
	}, cfg.Every.Seconds)
	cfg.Metrics.MustRegister(m.LastSuccess, m.Failures, m.UploadFailing, m.Others, m.Removed, interval)
}

// reportBackup records the outcome of a backup. It counts every failure, but logs only the first of consecutive ones.
func (s *Series) reportBackup(err error) {
	switch {
	case err != nil:
		s.schedule.Metrics.Failures.Inc()
		if !s.failing {
			s.cfg.Log.Error("scheduled backup failed; retrying without logging further failures", "error", err)
		}
	case s.failing:
		s.cfg.Log.Info("scheduled backups recovered", "in", s.location.String())
	}
	s.failing = err != nil
	if s.uploads && !errors.Is(err, propose.ErrUnavailable) { // without a leader there was no upload
		s.publishUploadError(err)
	}
}

// reportWait publishes the error that makes an upload wait and try again. A nil error means that the upload continues. In
// that case the published error is cleared, unless the previous upload has failed.
func (s *Series) reportWait(err error) {
	if err != nil && s.uploadError == "" {
		s.cfg.Log.Warn("backup upload is waiting to retry", "in", s.location.String(), "error", err)
	}
	if err != nil || !s.failing {
		s.publishUploadError(err)
	}
}

func (s *Series) publishUploadError(err error) {
	s.schedule.publish(func() { s.uploadError = shortCause(err) })
}

// shortCause shortens an error to the text that the node sends to its peers: the first line, up to a limit. It returns ""
// for nil.
func shortCause(err error) string {
	if err == nil {
		return ""
	}
	cause, _, _ := strings.Cut(err.Error(), "\n")
	return strings.ToValidUTF8(cause[:min(len(cause), snaplog.MaxErrorBytes)], "")
}

// publish calls the function `change` under the lock, in order to modify a Series. It then updates the node's status and the
// metrics.
//
// There is one Series for each location of backups: a directory or a bucket. publish reports the newest backup of the
// location that is furthest behind. So a recent backup on the disk does not hide an upload that is late.
func (sc *Schedule) publish(change func()) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	change()

	var facts BackupFacts
	var others, removed, atMs int64
	behind := sc.Series[0]
	for _, s := range sc.Series {
		if s.newest.TakenAt.Before(behind.newest.TakenAt) {
			behind = s
		}
		facts.UploadError = cmp.Or(facts.UploadError, s.uploadError)
		facts.DirectoryError = cmp.Or(facts.DirectoryError, s.directoryError)
		facts.Others = cmp.Or(facts.Others, s.others)
		facts.Removed = cmp.Or(facts.Removed, s.removed)
		others += s.others.Count
		removed += s.removed.Count
	}
	if behind.uploads {
		facts.Bucket = behind.location.String()
	}
	if !behind.newest.TakenAt.IsZero() {
		atMs = behind.newest.TakenAt.UnixMilli()
	}

	sc.Metrics.LastSuccess.Set(float64(atMs / 1000))
	sc.Metrics.Others.Set(float64(others))
	sc.Metrics.Removed.Set(float64(removed))
	sc.Metrics.UploadFailing.Set(float64(min(1, len(facts.UploadError)+len(facts.DirectoryError))))
	sc.node.Publish(atMs, behind.newest.Bytes, facts)
}
