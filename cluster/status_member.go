package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

func (n *Node) checkMembership() Check {
	if n.removed.Load() {
		return Check{Name: "member", Detail: "this node was removed from the cluster"}
	}
	if s, ok := n.clusterView.serverOf(n.clusterView.self); ok {
		return Check{Name: "member", OK: true, Detail: s.Suffrage.String()}
	}
	return Check{Name: "member", Detail: oneLine(n.whyNoMember())}
}

// whyNoMember explains why this node is missing from raft's configuration.
func (n *Node) whyNoMember() string {
	// A node that is receiving a snapshot learns the list of members from that snapshot. So a snapshot in progress explains
	// why the node is not listed yet.
	reason := cmp.Or(n.snapshots.files.Task(), n.membership.bootstrap.reason())
	switch {
	case n.membership.belongs(), n.cfg.BootstrapExpect > 0:
		return cmp.Or(reason, "this node is not in the cluster's configuration yet")
	case reason != "":
		return reason + "; " + n.mountAdvice()
	case len(n.cfg.Join) > 0:
		return "this node has not joined a cluster yet: " + n.whyNoClusterFound()
	default:
		return "this node has not joined a cluster: " + n.mountAdvice() +
			"; otherwise start it with --bootstrap, --bootstrap-expect or --join, or add it with `syllecta cluster join`"
	}
}

// mountAdvice must come before any advice to bootstrap, because nodes without their disks would create an empty cluster.
func (n *Node) mountAdvice() string {
	return "if this node was a member before, check that its disk is mounted, because " + n.cfg.DataDir + " contains no cluster data"
}

// whyNoClusterFound says what this node has found at the addresses in Config.Join.
func (n *Node) whyNoClusterFound() string {
	found := n.membership.bootstrap.obstacles.all()
	if len(found) == 0 {
		if !n.membership.bootstrap.hasSurveyed() {
			return "contacting the addresses in --join"
		}
		return "--join names no other node; " + n.mountAdvice() + "; otherwise add a member's Raft address to --join"
	}

	reason := "no address in --join responds as a member of a cluster: " + describeObstacles(found)
	othersWait := false
	expect := 0
	for _, o := range found {
		if o.waits {
			othersWait = true
			expect = max(expect, o.who.Expect)
		}
	}
	if !othersWait {
		return reason
	}

	reason += "; " + n.mountAdvice()
	switch {
	case n.cfg.NonVoter:
		return reason
	case expect > 0:
		return reason + fmt.Sprintf("; if it is one of the first %[1]d nodes of a new cluster, restart it with --bootstrap-expect %[1]d", expect)
	default:
		return reason + "; only if the cluster is new, restart its first nodes with --bootstrap-expect and their number"
	}
}

// warnOfNoCluster logs the reason from the readiness check whenever it has changed, until the node finds a cluster. There is
// no warning while the node bootstraps or joins a cluster, because those steps log their own reasons.
func (n *Node) warnOfNoCluster(ctx context.Context) {
	logged := ""
	for ctxtime.Sleep(ctx, noClusterPatience) {
		reason := n.checkMembership().Detail
		if n.membership.belongs() {
			return
		}
		if reason != logged && n.membership.bootstrap.reason() == "" {
			n.log.Warn("waiting for a cluster", "reason", reason)
			logged = reason
		}
	}
}
