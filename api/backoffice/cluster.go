package backoffice

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/supervisor"
	"github.com/syllecta/syllecta/internal/words"
)

// clusterPath is the page of the cluster. Its actions are below it.
const clusterPath = root + "/cluster"

// clusterPage says whether another node may fail, and what to do now.
type clusterPage struct {
	Says, Note string
	Nodes      []nodeRow
	// Away are the nodes that do not respond.
	Away []awayNode
	// Join is the address of a node that responds. A new node finds the others there. It may be "".
	Join string
	// NewID is an id for a new node.
	NewID string
	// Leader is "" if there is none. Then nothing can be changed, and no backup can be made.
	Leader string
	// Stopped is the node that responds, if too few others do to choose a leader. Otherwise it is "".
	Stopped string
	// Held says that no events are delivered, and how many wait. It may be "".
	Held string
	// Damaged names two nodes whose states differ. It may be "".
	Damaged string
	// Backup describes the newest scheduled backup.
	Backup string
	Hour   *lastHour
}

type nodeRow struct {
	ID, Host, Behind, DiskFree, Clock string
	State                             state
	Leads                             bool
	// Restart says whether the node may be restarted, and Because why not, or what happens then.
	Restart bool
	Because string
	// What can be done with the node.
	MayLead, MayHandOver, MayPromote, MayRemove bool
}

// awayNode is a node that does not respond.
type awayNode struct {
	ID string
	supervisor.Advice
	// Removable says that it can be removed now.
	Removable bool
}

// cluster shows GET /v1/admin/cluster and /v1/admin/rates. They are the node's own view, so it needs no leader.
func cluster(ctx context.Context, v *visit) (page, error) {
	c, err := v.api.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	rates, err := v.api.Rates(ctx)
	if err != nil {
		return nil, err
	}
	p, now := v.pageOf(c), v.b.cfg.Now().In(v.Zone)
	p.Hour, p.Backup = lastHourOf(c, rates, now), sayBackup(c, now)
	return p, nil
}

// pageOf returns the page for a node's view of the cluster.
func (v *visit) pageOf(c *types.Cluster) *clusterPage {
	p := &clusterPage{Says: sayCluster(c), Note: noteCluster(c, v.b.cfg.Now().In(v.Zone)), Leader: c.LeaderID, NewID: newNodeID(c.Nodes, c.RemovedNodeIDs...)}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		p.Nodes = append(p.Nodes, rowOf(c, n))
		if !n.Reachable {
			p.Away = append(p.Away, awayNode{ID: n.ID, Advice: v.adviceFor(n), Removable: c.LeaderID != ""})
		} else if p.Join == "" {
			p.Join = n.RaftAddr
		}
	}
	if c.DeliveriesHeld {
		p.Held = "After a restore; " + count(int64(c.QueuedEvents), "event waits.", "events wait.")
	}
	if c.StateDiffersFrom != "" {
		p.Damaged = c.NodeID + " and " + c.StateDiffersFrom
	}
	if c.LeaderID == "" && responding(c) <= c.Voters/2 {
		p.Stopped = c.NodeID
	}
	return p
}

// rowOf returns the row of a node.
func rowOf(c *types.Cluster, n *types.Node) nodeRow {
	r := nodeRow{ID: n.ID, Host: hostOf(n.RaftAddr), State: nodeState(n), Leads: n.ID == c.LeaderID, Behind: "–", DiskFree: "–", Clock: "–"}
	if n.NodeReport != nil {
		r.Behind = words.Number(int64(n.Lag))
	}
	if n.NodeReport != nil && n.Reachable {
		r.Clock = signed(n.ClockOffsetMs) + " ms"
		if n.DiskFreeBytes != nil && n.DiskTotalBytes != nil {
			r.DiskFree = share(*n.DiskFreeBytes, *n.DiskTotalBytes)
		}
	}
	spare := c.LeaderID != "" && c.FailureTolerance > 0
	r.Restart, r.Because = sayRestart(c, n)
	r.MayHandOver = r.Leads && spare
	r.MayLead = !r.Leads && spare && n.Voter && n.Healthy
	r.MayPromote = c.LeaderID != "" && n.NonVoter && n.Healthy
	r.MayRemove = c.LeaderID != "" && !n.Reachable
	return r
}

// lateContact is the age of the last contact with the leader from which on a node counts as without a leader, not as behind.
const lateContact = 2 * time.Second

func nodeState(n *types.Node) state {
	switch {
	case n.Healthy:
		return state{"ok", "ok", "Healthy"}
	case n.NodeReport == nil:
		return state{"warn", "wait", "Never seen"}
	case !n.Reachable:
		return state{"bad", "no", "Down"}
	case n.LastContactMs != nil && *n.LastContactMs < lateContact.Milliseconds():
		return state{"warn", "wait", "Catches up"}
	default:
		return state{"warn", "warn", "No leader"}
	}
}

// hostOf returns the host of an address with a port.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// adviceFor returns the commands that bring a node back.
func (v *visit) adviceFor(n *types.Node) supervisor.Advice {
	httpURL := ""
	if n.NodeReport != nil {
		httpURL = n.HTTPURL
	}
	return v.b.cfg.Supervisor.AdviceFor(n.RaftAddr, httpURL)
}

// newNodeID returns an id that continues those of the nodes: node4 after node1 to node3. The id of a removed node cannot be used again.
func newNodeID(nodes []types.Node, removed ...string) string {
	prefix, last := "node", 0
	for i := range nodes {
		name := strings.TrimRight(nodes[i].ID, "0123456789")
		if n, err := strconv.Atoi(nodes[i].ID[len(name):]); err == nil && n > last {
			prefix, last = name, n
		}
	}
	next := max(last, len(nodes)) + 1
	for slices.Contains(removed, prefix+strconv.Itoa(next)) {
		next++
	}
	return prefix + strconv.Itoa(next)
}

// moveLeader makes the node of the form the leader. Without one, the cluster chooses.
func moveLeader(ctx context.Context, v *visit) (page, error) {
	_, err := v.api.TransferLeadership(ctx, types.LeaderTransfer{NodeID: v.r.PostFormValue("node")})
	return redirect(clusterPath), err
}

// promoteNode gives the node of the form a vote.
func promoteNode(ctx context.Context, v *visit) (page, error) {
	_, err := v.api.PromoteNode(ctx, v.r.PostFormValue("node"))
	return redirect(clusterPath), err
}

// removalPage asks before a node is removed.
type removalPage struct {
	*types.RemovedNode
	Says string
	// Pattern matches only the name of the node.
	Pattern string
	// Typed is what was typed in place of the name. It may be "".
	Typed string
	// Over says that the question lies over the page of the cluster.
	Over bool
}

// askRemoval shows what the removal of a node would do.
func askRemoval(ctx context.Context, v *visit) (page, error) {
	plan, err := v.api.RemoveNode(ctx, v.r.PathValue("node"), types.NodeRemoval{DryRun: true})
	if err != nil {
		return nil, err
	}
	return removalPage{RemovedNode: plan, Says: sayRemoval(plan), Pattern: regexp.QuoteMeta(plan.NodeID), Over: v.fromScript()}, nil
}

// removeNode removes a node, if its name was typed.
func removeNode(ctx context.Context, v *visit) (page, error) {
	id, typed := v.r.PathValue("node"), strings.TrimSpace(v.r.PostFormValue("name"))
	if typed != id {
		asked, err := askRemoval(ctx, v)
		if p, ok := asked.(removalPage); ok {
			p.Typed = cmp.Or(typed, "nothing")
			asked = p
		}
		return asked, err
	}
	_, err := v.api.RemoveNode(ctx, id, types.NodeRemoval{})
	return redirect(clusterPath), err
}

// backup has the API send a backup. It may have any length, so no client keeps it on the way.
func backup(ctx context.Context, v *visit) (page, error) {
	r := v.r.Clone(ctx)
	r.Header.Del("Authorization")
	r.URL = &url.URL{Path: "/v1/admin/snapshot"}
	r.RequestURI = r.URL.Path
	v.b.cfg.API.ServeHTTP(v.w, r)
	return sent{}, nil
}
