package warnings

import (
	"hash/maphash"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/supervisor"
)

var nowMs = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC).UnixMilli()

// threeNodes is the leader n1 of a cluster with n2 and n3. It has only the methods that the checks of nodes use.
type threeNodes struct {
	Node
	status  cluster.Status
	minutes []cluster.Minute
}

// healthyBut returns a cluster that has no warning before the change.
func healthyBut(change func([]cluster.NodeStatus)) *threeNodes {
	s := cluster.Status{NodeID: "n1", LeaderID: "n1", Voters: 3, HealthyVoters: 3, FailureTolerance: 1}
	for _, id := range []string{"n1", "n2", "n3"} {
		s.Nodes = append(s.Nodes, cluster.NodeStatus{
			ID: id, Self: id == "n1", Voter: true, Reachable: true, Healthy: true, DiskFree: 1 << 30, DiskTotal: 4 << 30,
		})
	}
	change(s.Nodes)
	return &threeNodes{status: s}
}

func (n *threeNodes) Status() cluster.Status       { return n.status }
func (n *threeNodes) Rates() []cluster.Minute      { return n.minutes }
func (n *threeNodes) LeaderlessFor() time.Duration { return 0 }
func (n *threeNodes) Directory() *fsm.Directory {
	return fsm.New(fsm.Config{HashSeed: maphash.MakeSeed()}).Directory()
}

// want compares the warnings, each as "severity code: text".
func (n *threeNodes) want(t *testing.T, want ...string) {
	t.Helper()
	var c Checkup
	c.OfCluster(n, time.UnixMilli(nowMs))
	var got []string
	for _, w := range c.List().Warnings {
		got = append(got, w.Severity+" "+w.Code+": "+w.Text)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestNodeWithoutClusterReportsNoOutage(t *testing.T) {
	t.Parallel()
	n := &threeNodes{status: cluster.Status{NodeID: "n4"}}
	n.want(t, "error no_leader: n4 knows no leader, because it has not joined a cluster")
}

func TestWarningsOfNodes(t *testing.T) {
	t.Parallel()
	const day = 86_400_000
	for want, facts := range map[string]cluster.Facts{
		"warning disk_low: n2 has 1024 MiB of free disk space, and rejects claims below 257 MiB": {DiskFloor: 257 << 20},
		"error disk_low: n2 has 1024 MiB of free disk space, and rejects claims below 2048 MiB":  {DiskFloor: 2 << 30},
		"warning slow_disk: n2 has a slow disk: 1 % of writes take 101 ms or more":               {StoreP99: 101 * time.Millisecond},
		"warning slow_commits: n2 commits slowly: 1 % of log entries take 251 ms or more":        {CommitP99: 251 * time.Millisecond},
		"warning backup_old: n2 has not made a backup for 24 h; see its log for the cause":       {BackupEvery: time.Hour, StartedAtMs: nowMs - day},
		"error certificate_ends: n2 has a node certificate that expired 2 days ago":              {CertificateEndMs: nowMs - 2*day},
		"warning backup_old: n2 has not uploaded a backup to s3://b/p for 24 h; see its log for the cause": {
			BackupEvery: time.Hour, BackupAtMs: nowMs - day, Backups: cluster.BackupFacts{Bucket: "s3://b/p"},
		},
		"warning backup_upload_failing: n2 cannot store its backups in /b: read-only file system. Is its disk mounted, and writable by the node?": {
			Backups: cluster.BackupFacts{DirectoryError: "/b: read-only file system"},
		},
		"warning backup_upload_failing: n2 cannot store its backups in the bucket: Access Denied; nor in /b: read-only file system": {
			Backups: cluster.BackupFacts{UploadError: "Access Denied", DirectoryError: "/b: read-only file system"},
		},
		"warning backup_upload_failing: n2 cannot store its backups in the bucket: Access Denied": {
			Backups: cluster.BackupFacts{UploadError: "Access Denied"},
		},
		"warning backups_of_other_cluster: n2 is in a new cluster, and never deletes the backups of cluster c1 in /b. It found 3; " +
			"the newest is f. If data was lost, restore it. Move or delete them to clear this warning": {
			Backups: cluster.BackupFacts{Others: cluster.OtherBackups{Count: 3, Place: "/b", Newest: "f", ClusterID: "c1"}},
		},
		"warning backups_of_other_cluster: n2 is in a recovered cluster, and never deletes the backups of cluster c1 in /b. It found 1; " +
			"the newest is f. Move or delete them to clear this warning": {
			Backups: cluster.BackupFacts{Others: cluster.OtherBackups{Count: 1, Place: "/b", Newest: "f", ClusterID: "c1", Recovered: true}},
		},
		"warning certificate_ends: n2 has an HTTP certificate that expires in 9 days": {
			CertificateEndMs: nowMs + 99*day, APIFacts: cluster.APIFacts{APICertificateEndMs: nowMs + 9*day},
		},
		"warning memory_low: n2 uses 512 of its 1024 MiB of memory, and will reject claims at 80 %": {
			Room: cluster.Room{Memory: cluster.Memory{Used: 512 << 20, Budget: 1 << 30}},
		},
		"error memory_low: n2 uses 800 of its 1024 MiB of memory, and is rejecting new claims": {
			Room: cluster.Room{Memory: cluster.Memory{Used: 800 << 20, Budget: 1 << 30}, MemoryFull: true},
		},
		"warning no_room_for_copy: n2 needs 76 MiB more disk space for a second copy of its data, in order to catch up after a long downtime": {
			DiskFloor: 200 << 20, StoreBytes: 900 << 20,
		},
		"warning erasure_overdue: n2 still has erased data in its files, although its removal was due 7 h ago; see its log for the cause": {
			ScrubDueMs: nowMs - 7*3_600_000,
		},
		"warning snapshots_failing: n2 could not save its last 3 snapshots: permission denied": {
			SnapshotFailures: 3, SnapshotError: "permission denied",
		},
		"error disk_low: n2 has run out of disk space, and rejects claims until its disk reserve is restored": {Room: cluster.Room{DiskFull: true}},
		"error kek_missing: n2 is missing the key-encryption key for the webhooks of 1 tenant":                {APIFacts: cluster.APIFacts{LockedTenants: 1}},
		"warning locks_failing: n2 failed 61 commands on its Redis-compatible endpoint in 10 min": {
			APIFacts: cluster.APIFacts{LockFailures: 61},
		},
		"warning invalid_signatures: n2 rejected 61 webhooks with invalid signatures in 10 min: has a provider's secret changed?": {
			APIFacts: cluster.APIFacts{InvalidSignatures: 61},
		},
	} {
		n := healthyBut(func(m []cluster.NodeStatus) { m[1].Facts = facts })
		n.want(t, want)
	}
	n := healthyBut(func(m []cluster.NodeStatus) {
		m[1].Facts = cluster.Facts{DiskFloor: 256 << 20, CertificateEndMs: nowMs + 14*day, BackupEvery: 12 * time.Hour, BackupAtMs: nowMs - day} // just fine
		m[1].StoreBytes = 768 << 20
		m[1].ScrubDueMs = nowMs - 6*3_600_000
		m[2].ClockOffset = -time.Second
	})
	n.minutes = []cluster.Minute{{AtMs: nowMs - 600_000, Elections: 9}, {AtMs: nowMs - 60_000, Elections: 3}, {AtMs: nowMs, Elections: 1}}
	n.want(t, "warning elections: 4 elections in 10 min: are the CPUs or disks overloaded?",
		"warning clock_off: n3 has a clock offset of -1.0 s relative to n1")
}

func TestAPodIsNotReachedBySSH(t *testing.T) {
	for _, c := range []struct {
		supervisor    supervisor.Kind
		address, want string
	}{
		{supervisor.Kubernetes, "syllecta-2.syllecta:4100", "kubectl describe pod syllecta-2\n"},
		{supervisor.Systemd, "syllecta-2.example.net:4100", "ssh syllecta-2.example.net "},
	} {
		view := clusterView{supervisor: c.supervisor}
		if got := view.restartCommands(&cluster.NodeStatus{RaftAddr: c.address}); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q at the beginning", c.address, got, c.want)
		}
	}
}

// With the flags of their first start, nodes whose disks are missing would create an empty cluster.
func TestNodeWithoutSupervisorIsRestartedWithoutBootstrap(t *testing.T) {
	t.Parallel()
	view := clusterView{Status: cluster.Status{LeaderID: "n1", HealthyVoters: 2, Nodes: []cluster.NodeStatus{{ID: "n3", Voter: true}}}}
	assert.Equal(t, "action", view.nodeDown()[0].Action,
		"check the node's log, then start it again, without --bootstrap or --bootstrap-expect")
}

func TestDeadNodeMayBeRemovedIfThreeVotersRemain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		healthyVoters int
		node          cluster.NodeStatus
		want          bool
	}{
		"replaced":                {3, cluster.NodeStatus{LastSeen: time.Hour}, true},
		"replaced and never seen": {3, cluster.NodeStatus{LastSeen: -1}, true},
		"one of three":            {2, cluster.NodeStatus{LastSeen: time.Hour}, false},
		"only behind":             {3, cluster.NodeStatus{Reachable: true}, false},
	} {
		c.node.ID = "n3"
		c.node.Voter = true
		view := clusterView{Status: cluster.Status{LeaderID: "n1", HealthyVoters: c.healthyVoters, Nodes: []cluster.NodeStatus{c.node}}}
		action := view.nodeDown()[0].Action
		assert.Equal(t, name+": advises a removal", strings.Contains(action, "n3 is gone for good"), c.want)
		assert.Lacks(t, name+": action", action, "cluster remove", "--remove")
	}
}

func TestRespondingNodeBlamesItsOwnClock(t *testing.T) {
	t.Parallel()
	n := healthyBut(func(m []cluster.NodeStatus) {
		m[1].ClockOffset = -10 * time.Minute
		m[2].ClockOffset = -10 * time.Minute
	})
	n.status.DateOffset = -10 * time.Minute
	n.want(t, "warning clock_off: n1 has a clock offset of +600.0 s relative to n2")
}

func TestCertificateBecomesUrgent(t *testing.T) {
	t.Parallel()
	for left, want := range map[time.Duration]string{
		72 * time.Hour: "warning certificate_ends: n2 has a node certificate that expires in 3 days",
		71 * time.Hour: "error certificate_ends: n2 has a node certificate that expires in 2 days",
	} {
		healthyBut(func(m []cluster.NodeStatus) { m[1].CertificateEndMs = nowMs + left.Milliseconds() }).want(t, want)
	}
}

func TestInvalidSignaturesOfAllNodesAddUp(t *testing.T) {
	t.Parallel()
	n := healthyBut(func(m []cluster.NodeStatus) {
		m[0].InvalidSignatures = 30
		m[1].InvalidSignatures = 31
	})
	const rest = " webhooks with invalid signatures in 10 min: has a provider's secret changed?"
	n.want(t, "warning invalid_signatures: n1 rejected 30"+rest, "warning invalid_signatures: n2 rejected 31"+rest)
}
