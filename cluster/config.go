package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
)

// Limits and defaults of a Config.
const (
	MaxBootstrapExpect = 9
	MaxRaftMultiplier  = 10

	DefaultClusterName       = "syllecta"
	DefaultSnapshotThreshold = 16_384
	DefaultStoreDeadline     = 4 * time.Second // when a leader's disk hangs, the cluster acknowledges again within 6 s
	DefaultDiskFreeFloor     = 256 << 20
	DefaultPromoteAfter      = 5 * time.Second
	DefaultBackupEvery       = time.Hour
	DefaultBackupKeep        = 24
	DefaultScrubAfter        = 24 * time.Hour

	// MaxWait bounds Call.Wait.
	MaxWait = propose.MaxWait
	// MaxCallsPerProposal bounds one Propose.
	MaxCallsPerProposal = propose.MaxCallsPerProposal
)

// RaftMultiplier scales these timeouts. Below 300 ms, two loaded cores cause elections without a reason.
//
// A follower calls an election after one to two heartbeat timeouts without the leader. The others agree (pre-vote) after one.
// So a short heartbeat timeout replaces a failed leader soon, and a single impatient follower disturbs nobody. The lease, after
// which a leader without a majority steps down, is as long as raft allows: a short one would depose a leader that only
// lacked processor time.
const (
	baseElectionTimeout  = 300 * time.Millisecond
	baseHeartbeatTimeout = 250 * time.Millisecond
	baseLeaderLease      = 250 * time.Millisecond
)

// Config configures a node. A field's zero value means its default.
type Config struct {
	NodeID      string // permanent; "" uses the id in DataDir, or a random one
	ClusterName string // nodes with another name are rejected
	DataDir     string // required; created with mode 0700

	RaftAddr, RaftAdvertise     string // host:port to listen on and to be reached at; the latter defaults to the former
	GossipAddr, GossipAdvertise string // likewise; without GossipAddr there is no gossip
	HTTPURL                     string // base URL at which clients and peers reach this node's API

	// BootstrapExpect is how many nodes bootstrap a new cluster together, 1…MaxBootstrapExpect; 0 never bootstraps one.
	BootstrapExpect int
	Join            []string // raft addresses of other nodes, host:port
	// NonVoter makes this node a permanent non-voter when it joins a cluster.
	NonVoter bool
	// PromoteAfter is how long a node that has joined must be healthy before it becomes a voter.
	PromoteAfter time.Duration
	// MaxFeatureLevel caps the feature level that this node offers, so that the cluster can go back to an older release.
	// It lowers no level that the cluster has reached. 0 is no cap.
	MaxFeatureLevel int

	// The PEM files of the CA of all nodes, of this node's certificate, and of its key: all or none. Without them,
	// connections between nodes are neither encrypted nor authenticated.
	NodeCAFile, NodeCertFile, NodeKeyFile string
	// GossipKeyFile holds base64 keys of 32 bytes, one per line. The first encrypts; all of them decrypt. Without it,
	// gossip is plain text.
	GossipKeyFile string

	// BackupDir receives a backup of this node's state every BackupEvery. The newest BackupKeep are kept. "" makes
	// none.
	BackupDir   string
	BackupEvery time.Duration
	BackupKeep  int
	// BackupKeepBytes limits the kept backups together; the newest stays even if it is larger. 0 lets them take as much as
	// they leave free on the disk of the data, and nearly all of another.
	BackupKeepBytes int64
	// BackupBucket receives backups like BackupDir, with or without it. BackupKeepBytes does not apply to it.
	BackupBucket BackupBucket
	// BackupBucketRotates leaves the deletion of old backups in the bucket to its lifecycle rule.
	BackupBucketRotates bool
	// BackupCompress compresses scheduled backups with zstd, before any encryption.
	BackupCompress bool
	// EncryptBackup returns a writer that encrypts a scheduled backup into w, in the format of age. With nil, backups are plain.
	EncryptBackup func(w io.Writer) (io.WriteCloser, error)

	LogStore string // one of logstore.Kinds; it must match an existing DataDir
	// FlushFirst makes a leader flush each entry before it replicates it. By default it does both at once, which is as
	// durable and faster.
	FlushFirst bool

	RaftMultiplier    int           // 1…MaxRaftMultiplier, scales all of raft's timeouts
	SnapshotThreshold uint64        // log entries after which a snapshot is due
	segmentBytes      int           // logstore.DefaultSegmentBytes; tests use less
	logBytes          int64         // snaplog.DefaultLogBytes; tests use less
	rowsInMemory      bool          // for simulations, which Pebble would slow down
	featureLevel      uint32        // fsm.FeatureLevel; tests of upgrades raise it to stand in for a later release
	StoreDeadline     time.Duration // a store call that takes longer ends the process
	DiskFreeFloor     int64         // free bytes below which claims and events are rejected; a twentieth of a small disk

	// ScrubAfter is how long after an erasure the node rewrites the files that held the data.
	ScrubAfter time.Duration

	// Memory measures the process, many times a second. With nil, the node never lacks memory.
	Memory func() Memory

	// HoldDeliveries makes this node hold webhook deliveries whenever it becomes leader, and refuse to release them. It
	// is for drills.
	HoldDeliveries bool

	// Settings are those that must be equal on all nodes. The node only reports them, see UnequalSettings.
	Settings []Setting
	// Secrets returns a new map of the secrets that must be equal on all nodes, by their names for people. See UnequalSecrets.
	Secrets func() map[string][]byte
	// FileChecks load further files that the next start needs. The node reports their errors, which must name the file and hold no secret.
	FileChecks []func() error

	// OnLeader runs while this node leads; nil does nothing. It must return soon after ctx ends: until then, the node
	// cannot lead again.
	OnLeader func(ctx context.Context, n *Node)

	Version string
	Logger  *slog.Logger
	Metrics prometheus.Registerer
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// withDefaults returns cfg with every default filled in.
func (cfg Config) withDefaults() Config {
	setDefault(&cfg.ClusterName, DefaultClusterName)
	setDefault(&cfg.RaftAdvertise, cfg.RaftAddr)
	setDefault(&cfg.GossipAdvertise, cfg.GossipAddr)
	setDefault(&cfg.LogStore, logstore.Auto)
	setDefault(&cfg.RaftMultiplier, 1)
	setDefault(&cfg.SnapshotThreshold, DefaultSnapshotThreshold)
	setDefault(&cfg.logBytes, snaplog.DefaultLogBytes)
	setDefault(&cfg.featureLevel, fsm.FeatureLevel)
	setDefault(&cfg.StoreDeadline, DefaultStoreDeadline)
	setDefault(&cfg.DiskFreeFloor, DefaultDiskFreeFloor)
	setDefault(&cfg.PromoteAfter, DefaultPromoteAfter)
	setDefault(&cfg.BackupEvery, DefaultBackupEvery)
	setDefault(&cfg.BackupKeep, DefaultBackupKeep)
	setDefault(&cfg.ScrubAfter, DefaultScrubAfter)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	if cfg.Metrics == nil {
		cfg.Metrics = prometheus.NewRegistry()
	}
	return cfg
}

func setDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

func (cfg Config) validate() error {
	if cfg.DataDir == "" {
		return errors.New("the data directory is not set")
	}
	if cfg.NodeID != "" && !namePattern.MatchString(cfg.NodeID) {
		return fmt.Errorf("node id %q: want 1 to 63 letters, digits, '.', '_' or '-'", cfg.NodeID)
	}
	if !namePattern.MatchString(cfg.ClusterName) {
		return fmt.Errorf("cluster name %q: want 1 to 63 letters, digits, '.', '_' or '-'", cfg.ClusterName)
	}
	if !slices.Contains(logstore.Kinds, cfg.LogStore) {
		return fmt.Errorf("log store %q: want one of %s", cfg.LogStore, strings.Join(logstore.Kinds, ", "))
	}
	if cfg.BootstrapExpect < 0 || cfg.BootstrapExpect > MaxBootstrapExpect {
		return fmt.Errorf("bootstrap expect %d: want 0 to %d", cfg.BootstrapExpect, MaxBootstrapExpect)
	}
	if cfg.BootstrapExpect > 1 && cfg.GossipAddr == "" {
		return errors.New("bootstrapping a cluster of several nodes needs a gossip address")
	}
	if cfg.RaftMultiplier < 1 || cfg.RaftMultiplier > MaxRaftMultiplier {
		return fmt.Errorf("raft multiplier %d: want 1 to %d", cfg.RaftMultiplier, MaxRaftMultiplier)
	}
	for _, a := range []string{cfg.RaftAddr, cfg.RaftAdvertise, cfg.GossipAddr, cfg.GossipAdvertise} {
		if a == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(a); err != nil {
			return fmt.Errorf("address %q: %w", a, err)
		}
	}
	return nil
}

// offeredLevel is the highest feature level to which this node lets its cluster rise.
func (cfg Config) offeredLevel() uint32 {
	if cfg.MaxFeatureLevel > 0 && cfg.MaxFeatureLevel < int(cfg.featureLevel) {
		return fsm.UsableLevel(uint32(cfg.MaxFeatureLevel))
	}
	return cfg.featureLevel
}

func (cfg Config) electionTimeout() time.Duration {
	return time.Duration(cfg.RaftMultiplier) * baseElectionTimeout
}

func (cfg Config) heartbeatTimeout() time.Duration {
	return time.Duration(cfg.RaftMultiplier) * baseHeartbeatTimeout
}

func (cfg Config) leaderLease() time.Duration {
	return time.Duration(cfg.RaftMultiplier) * baseLeaderLease
}
