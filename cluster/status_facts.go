package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

const (
	// sampleEvery is how often a node reads its counters. Requests do nothing for facts and rates but what they do for
	// metrics and usage.
	sampleEvery = time.Second
	// FactsWindow is how far the latencies and counts of Facts look back.
	FactsWindow = 10 * time.Minute
	// minObservations is how many durations a 99th percentile needs, so that it is more than one outlier.
	minObservations = 100
)

// Facts are what a node tells the others for an operator's sake. The cluster acts only on Room, DiskFloor, WantedIndex and
// Standing. Times are Unix milliseconds by the node's wall clock, and 0 if there is none.
type Facts struct {
	StartedAtMs int64
	// LeaderSinceMs is when the node last became leader. LeaderGap is how long it had not heard from a leader by then.
	LeaderSinceMs    int64
	LeaderGap        time.Duration
	CertificateEndMs int64 // of the certificate for other nodes
	DiskFloor        int64 // the free bytes below which it rejects claims
	// BackupEvery is 0 if the node makes no scheduled backups. The others describe the newest.
	BackupEvery             time.Duration
	BackupAtMs, BackupBytes int64
	// StoreP99 is the latency of writes to the log, and CommitP99 that of its entries as leader. 0 if there were few.
	StoreP99, CommitP99 time.Duration
	APIFacts
	Room Room
	// Task says how far the node is with a snapshot or a backup that it receives, verifies or loads; "" for none.
	Task string
	// SnapshotFailures counts the snapshots that have failed in a row, and SnapshotError says why the last one did.
	SnapshotFailures int64
	SnapshotError    string
	// Settings are those that must be equal on all nodes, and Clones what this node has seen of members that run twice. Nobody
	// changes the slices.
	Settings []Setting
	Clones   []Clone
	Backups  BackupFacts
	// ScrubDueMs is when the node begins, or began, to remove erased data from its files. It is 0 when that is done.
	ScrubDueMs int64
	// WantedIndex is the entry that such a scrub waits for, or 0.
	WantedIndex uint64
	Standing    Standing
	Rivals      []string // see Rivals; nobody changes the slice
	Secrets     SecretPrints
	// UnusableFiles are the errors at which the next start would fail. Nobody changes the slice.
	UnusableFiles []string
	StoreBytes    int64  // of results and events
	DeletionsWait string // why this leader takes no step of the running deletions; "" if it does
}

// APIFacts are the facts that only the node's API knows.
type APIFacts struct {
	APICertificateEndMs int64
	// LockedTenants is the number of tenants whose key-encryption key the node lacks.
	LockedTenants int64
	// InvalidSignatures counts refused webhooks: since the start in what the API reports, within FactsWindow in Facts.
	InvalidSignatures int64
	// LockFailures counts, in the same way, the commands that the lock listener could not serve.
	LockFailures int64
	// Refusals are the latest. Nobody changes the slice.
	Refusals []WebhookRefusals
	KEKs     KEKFacts
}

// KEKFacts name the key-encryption keys of a node. Reported is false for releases before 0.6.0.
type KEKFacts struct {
	Reported bool
	IDs      []string // nobody changes the slice
}

// WebhookRefusals counts the webhooks of one source that a node has refused for one reason. Its times are dates of the cluster.
type WebhookRefusals struct {
	Source, Reason             string // the source's PublicID
	Count, FirstAtMs, LastAtMs int64
	// Run counts those since RunSinceMs that may be the provider's. It has ended if the source has accepted a webhook since.
	Run, RunSinceMs int64
}

// ownFacts holds this node's facts.
type ownFacts struct {
	mu    sync.Mutex
	facts Facts
	ofAPI func() APIFacts
}

func newOwnFacts(cfg Config, now time.Time) *ownFacts {
	o := &ownFacts{facts: Facts{StartedAtMs: now.UnixMilli(), Settings: cfg.Settings}}
	if cfg.schedulesBackups() {
		o.facts.BackupEvery = cfg.BackupEvery
	}
	return o
}

func (o *ownFacts) get() Facts {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.facts
}

func (o *ownFacts) update(change func(*Facts)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.facts)
}

// ReportFacts makes the node call ofAPI every second, and pass the result on to the other nodes.
func (o *ownFacts) ReportFacts(ofAPI func() APIFacts) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ofAPI = ofAPI
}

// askAPI holds no lock while the API works: it may read files, and replies to pings must not wait for that.
func (o *ownFacts) askAPI() APIFacts {
	o.mu.Lock()
	ask := o.ofAPI
	o.mu.Unlock()
	if ask == nil {
		return APIFacts{}
	}
	return ask()
}

// noteTerm notes that this node leads from now on.
func (l *leadership) noteTerm() {
	var gap time.Duration
	if heard := l.raft.LastContact(); !heard.IsZero() {
		gap = time.Since(heard)
	}
	l.peers.facts.update(func(f *Facts) { f.LeaderSinceMs, f.LeaderGap = l.wall().UnixMilli(), gap })
	l.peers.rates.begin(latenciesOf(l.metrics.commitSeconds))
}

// sample keeps the facts, and on the leader the rates, up to date until ctx ends.
func (n *Node) sample(ctx context.Context) {
	type reading struct {
		store, commit latencies
		api           APIFacts
	}
	window := make([]reading, FactsWindow/sampleEvery) // a ring
	ticker := time.NewTicker(sampleEvery)
	defer ticker.Stop()
	for i := 0; ; i = (i + 1) % len(window) {
		api, secrets := n.askAPI(), n.secretPrints()
		old, now := window[i], reading{latenciesOf(n.metrics.storeSeconds), latenciesOf(n.metrics.commitSeconds), api}
		window[i] = now
		api.InvalidSignatures -= old.api.InvalidSignatures
		api.LockFailures -= old.api.LockFailures
		n.ownFacts.update(func(f *Facts) {
			f.APIFacts, f.Secrets, f.DiskFloor, f.StoreBytes = api, secrets, n.disk.floor(), n.disk.store.Load()
			f.StoreP99, f.CommitP99 = now.store.since(old.store).steadyP99(), now.commit.since(old.commit).steadyP99()
			f.SnapshotFailures, f.SnapshotError = n.snapshots.Failures(FactsWindow)
			f.Clones = n.handshake.callers.clones(time.Now())
			if c := n.handshake.certificates; c != nil {
				f.CertificateEndMs = c.expires().UnixMilli()
			}
		})
		if term := n.roster.readyTerm.Load(); term != 0 {
			n.rates.record(term, n.leadership.transport.Planned(term), n.peers.wall(), n.peers.members(), latenciesOf(n.metrics.commitSeconds))
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// The buckets of the histograms of writes and commits: the first ends at firstLatency, each other at twice the one
// before.
const (
	firstLatency   = 250 * time.Microsecond
	latencyBuckets = 16
)

// latencies are the cumulative counts of such a histogram. The last one counts all durations.
type latencies [latencyBuckets + 1]uint64

func latenciesOf(h prometheus.Histogram) (l latencies) {
	var m dto.Metric
	_ = h.Write(&m) // never fails for a histogram
	for i, b := range m.GetHistogram().GetBucket() {
		l[i] = b.GetCumulativeCount()
	}
	l[latencyBuckets] = m.GetHistogram().GetSampleCount()
	return l
}

func (l latencies) since(earlier latencies) latencies {
	for i := range l {
		l[i] -= earlier[i]
	}
	return l
}

// quantile interpolates within a bucket, as Prometheus does. It returns 0 if nothing was counted.
func (l latencies) quantile(q float64) time.Duration {
	rank := q * float64(l[latencyBuckets])
	if rank == 0 {
		return 0
	}
	i := slices.IndexFunc(l[:], func(n uint64) bool { return float64(n) >= rank })
	low, high, below := time.Duration(0), firstLatency<<i, uint64(0)
	if i > 0 {
		low, below = high/2, l[i-1]
	}
	return low + time.Duration(float64(high-low)*(rank-float64(below))/float64(l[i]-below))
}

func (l latencies) steadyP99() time.Duration {
	if l[latencyBuckets] < minObservations {
		return 0
	}
	return l.quantile(0.99)
}
