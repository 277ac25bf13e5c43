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

// clusterPath is the path of the cluster page. The paths of its actions begin with it.
const clusterPath = root + "/cluster"

// clusterPage shows whether the cluster can tolerate another failure, and what the operator should do now.
type clusterPage struct {
	Says, Note string
	Nodes      []nodeRow
	// Away are the nodes that do not respond.
	Away []awayNode
	// JoinCommand starts a new node that joins through a responding node. It is "" if no node responds.
	JoinCommand string
	// JoinsLocally says that JoinCommand names a loopback address.
	JoinsLocally bool
	// Leader is the leader's id, or "". Changes and backups need a leader.
	Leader string
	// Stopped is the id of this node if too few voters respond to elect a leader, and otherwise "".
	Stopped string
	// Held is set while all webhook deliveries are on hold after a restore, and says how many events wait. Otherwise it is
	// "".
	Held string
	// Damaged names two nodes whose states differ, or is "".
	Damaged string
	// Backup describes the newest scheduled backup.
	Backup string
	Hour   *lastHour
}

type nodeRow struct {
	ID, Host, Behind, DiskFree, Clock string
	State                             state
	Leads                             bool
	// Restart is set if the node can be restarted safely. The field Because is a short note beside that answer: why a
	// restart is unsafe, or what a safe restart involves.
	Restart bool
	Because string
	// These fields select the actions that the page offers for the node.
	MayLead, MayHandOver, MayPromote, MayRemove bool
}

// awayNode is a node that does not respond.
type awayNode struct {
	ID string
	supervisor.Advice
	// Removable is set if there is a leader, which a removal needs.
	Removable bool
}

// cluster shows the responses of GET /v1/admin/cluster and /v1/admin/rates. Both routes return this node's own view, so the
// page needs no leader.
func cluster(ctx context.Context, v *visit) (page, error) {
	c, err := v.api.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	rates, err := v.api.Rates(ctx)
	if err != nil {
		return nil, err
	}

	p := v.pageOf(c)
	now := v.b.cfg.Now().In(v.Zone)
	p.Hour = lastHourOf(c, rates, now)
	p.Backup = sayBackup(c, now)
	return p, nil
}

// pageOf returns the page for a node's view of the cluster.
func (v *visit) pageOf(c *types.Cluster) *clusterPage {
	p := &clusterPage{
		Says:   sayCluster(c),
		Note:   noteCluster(c, v.b.cfg.Now().In(v.Zone)),
		Leader: c.LeaderID,
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		p.Nodes = append(p.Nodes, rowOf(c, n))
		if !n.Reachable {
			p.Away = append(p.Away, awayNode{ID: n.ID, Advice: v.adviceFor(n), Removable: c.LeaderID != ""})
		} else if p.JoinCommand == "" {
			p.JoinCommand = joinCommand(newNodeID(c.Nodes, c.RemovedNodeIDs...), n.RaftAddr, v.b.cfg.JoinFlags)
			p.JoinsLocally = isLoopback(n.RaftAddr)
		}
	}
	if c.DeliveriesHeld {
		p.Held = "Paused after a restore; " + count(int64(c.QueuedEvents), "event is held.", "events are held.")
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
	r := nodeRow{
		ID: n.ID, Host: hostOf(n.RaftAddr), State: nodeState(n), Leads: n.ID == c.LeaderID,
		Behind: "–", DiskFree: "–", Clock: "–",
	}
	if n.NodeReport != nil {
		r.Behind = words.Number(int64(n.Lag))
	}
	if n.NodeReport != nil && n.Reachable {
		r.Clock = signed(n.ClockOffsetMs) + " ms"
		if n.DiskFreeBytes != nil && n.DiskTotalBytes != nil {
			r.DiskFree = share(*n.DiskFreeBytes, *n.DiskTotalBytes)
		}
	}

	toleratesFailure := c.LeaderID != "" && c.FailureTolerance > 0
	r.Restart, r.Because = sayRestart(c, n)
	r.MayHandOver = r.Leads && toleratesFailure
	r.MayLead = !r.Leads && toleratesFailure && n.Voter && n.Healthy
	r.MayPromote = c.LeaderID != "" && n.NonVoter && n.Healthy
	r.MayRemove = c.LeaderID != "" && !n.Reachable
	return r
}

// lateContact decides how the page labels an unhealthy node. If the node has heard from the leader within this time, it is
// shown as catching up. Otherwise it is shown as having no leader.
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
		return state{"warn", "wait", "Catching up"}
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

// joinCommand returns the command that starts a new node, with each of the further flags on a line of its own.
func joinCommand(id, member string, flags []string) string {
	if strings.HasPrefix(member, "[") { // a shell would take an IPv6 address for a pattern of file names
		member = "'" + member + "'"
	}
	first := "syllecta server --node-id " + id + " --data-dir /var/lib/syllecta --join " + member
	return strings.Join(append([]string{first}, flags...), " \\\n  ")
}

func isLoopback(hostPort string) bool {
	host, _, _ := net.SplitHostPort(hostPort) // the node has checked its address
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// newNodeID suggests the next id in the nodes' numbering: node4 after node1 to node3. It skips the ids of removed nodes,
// which cannot be used again.
func newNodeID(nodes []types.Node, removed ...string) string {
	prefix := "node"
	last := 0
	for i := range nodes {
		name := strings.TrimRight(nodes[i].ID, "0123456789")
		if n, err := strconv.Atoi(nodes[i].ID[len(name):]); err == nil && n > last {
			prefix = name
			last = n
		}
	}
	next := max(last, len(nodes)) + 1
	for slices.Contains(removed, prefix+strconv.Itoa(next)) {
		next++
	}
	return prefix + strconv.Itoa(next)
}

// moveLeader transfers the leadership to the node that the form names. If the form names none, the cluster chooses.
func moveLeader(ctx context.Context, v *visit) (page, error) {
	_, err := v.api.TransferLeadership(ctx, types.LeaderTransfer{NodeID: v.r.PostFormValue("node")})
	return redirect(clusterPath), err
}

// promoteNode makes the node that the form names a voter.
func promoteNode(ctx context.Context, v *visit) (page, error) {
	_, err := v.api.PromoteNode(ctx, v.r.PostFormValue("node"))
	return redirect(clusterPath), err
}

// removalPage asks before a node is removed.
type removalPage struct {
	*types.RemovedNode
	Says string
	// Pattern is a regular expression that matches only the node's id.
	Pattern string
	// Typed is the wrong text that the visitor has typed instead of the node's id. It is "" before the first try.
	Typed string
	// Over is set if the question opens as a dialog over the cluster page.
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

// removeNode removes a node if the visitor has typed its id. Otherwise it asks again.
func removeNode(ctx context.Context, v *visit) (page, error) {
	id := v.r.PathValue("node")
	typed := strings.TrimSpace(v.r.PostFormValue("name"))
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

// backup lets the API write a backup directly to the response. A backup can have any size, so it bypasses the API client,
// which would buffer it.
func backup(ctx context.Context, v *visit) (page, error) {
	r := v.r.Clone(ctx)
	r.Header.Del("Authorization")
	r.URL = &url.URL{Path: "/v1/admin/snapshot"}
	r.RequestURI = r.URL.Path
	v.b.cfg.API.ServeHTTP(v.w, r)
	return sent{}, nil
}
