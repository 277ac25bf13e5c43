package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const recoverHelp = `Recover a cluster that has lost the majority of its voters for good, from the disk of one node.

This is the last resort. If you can start the other machines again, start them instead: then nothing is lost.
Run it on a stopped node. Without --yes it changes nothing. With --yes the node's next start does the recovery.

The result is a new cluster with a new id, which members of the old one reject. So do not recover while other members
live: the command contacts them, and refuses if one responds. If nodes have certificates, it needs those of this node, and
finds them in the same settings as syllecta server. On a node that systemd runs, it takes the settings of that service.

  1. Stop every node that is left, and keep the others from starting.
  2. Run "syllecta recover --data-dir DIR" on each of them. Choose the node with the highest last term, and among those
     the one with the highest last index: it has the latest data.
  3. Run it with --yes on that node, and start the node. It is now a cluster of one, with all of its records.
  4. Empty the data directories of all others, and let them join under new node ids.

You can recover two nodes as one cluster: name both with --peer, each with its raft address, and recover both with the same
list and --min-epoch before you start one of them. Both must then show the same new cluster id.
The node with the latest data leads.`

// recoverFlags are the flags of `syllecta recover`.
type recoverFlags struct {
	t                  *cli.Terminal
	version            string
	config             string
	peers              []string
	yes, abandonLiving bool
	minEpoch           uint64
}

func newRecover(t *cli.Terminal, version string) *cobra.Command {
	f := &recoverFlags{t: t, version: version}
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster that lost its majority for good",
		Long:  recoverHelp,
		Example: `  syllecta recover --data-dir /var/lib/syllecta
  syllecta recover --data-dir /var/lib/syllecta --yes
  syllecta recover --data-dir /var/lib/syllecta --peer node1=10.0.0.1:4100 --peer node2=10.0.0.2:4100 --yes`,
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&f.config, "config", "", "TOML `file` with the settings of the node")
	settings.AddFlags(cmd, "data-dir", "node-ca-file", "node-cert-file", "node-key-file")
	flags.StringArrayVar(&f.peers, "peer", nil,
		"`ID=HOST:PORT` of a voter of the recovered cluster, with its raft address; two at most; by default this node alone")
	flags.BoolVar(&f.yes, "yes", false, "recover, at the next start of the node")
	flags.BoolVar(&f.abandonLiving, "abandon-living-members", false,
		"recover although other members respond: the new cluster lacks what they acknowledged without this node")
	flags.Uint64Var(&f.minEpoch, "min-epoch", 0, cli.MinEpochUsage)
	f.t.AddJSON(flags)
	_ = cmd.MarkFlagDirname("data-dir") // fails only for a flag that does not exist
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, _ []string) error {
		s, _, err := nodeSettings(cmd, f.config)
		if err != nil {
			return cli.UsageErrorf("%w", err)
		}
		defer t.WatchOwners(s.Cluster.DataDir)()
		return withOwnerHint(f.run(cmd.Context(), s), s.Cluster.DataDir)
	})
	return cmd
}

func (f *recoverFlags) run(ctx context.Context, s settings.Node) error {
	peers, err := parsePeers(f.peers)
	if err != nil {
		return err
	}
	if err := cli.CheckMinEpoch(f.minEpoch, cluster.MaxMinEpoch); err != nil {
		return err
	}
	s.Cluster.Version = f.version
	found, leftOut, err := cluster.PrepareRecovery(ctx, s.Cluster, cluster.RecoveryOptions{
		Peers: peers, AbandonLiving: f.abandonLiving, MinEpoch: f.minEpoch, LookOnly: !f.yes, At: time.Now(),
	})
	if _, refused := errors.AsType[*cluster.Refusal](err); refused {
		return cli.Fail(cli.ExitConflict, err)
	}
	if err != nil {
		return err
	}
	r := recovery{Survey: found, leftOut: leftOut, peers: peers, dir: s.Cluster.DataDir, done: f.yes}
	if len(peers) == 0 {
		r.peers = found.Alone()
	}
	return f.t.Print(r.report(), func() error { return f.t.PrintText(r.text()) })
}

// recovery describes a stopped node's data, and the cluster that a recovery would make of it.
type recovery struct {
	cluster.Survey
	leftOut []cluster.LeftOut
	peers   []cluster.RecoveryPeer // the voters of the recovered cluster
	dir     string
	done    bool // this run has prepared the recovery
}

func parsePeers(list []string) (peers []cluster.RecoveryPeer, err error) {
	for _, p := range list {
		id, address, ok := strings.Cut(p, "=")
		if _, _, err := net.SplitHostPort(address); !ok || id == "" || err != nil {
			return nil, cli.UsageErrorf("--peer %q: want ID=HOST:PORT", p)
		}
		peers = append(peers, cluster.RecoveryPeer{ID: id, Address: address})
	}
	return peers, nil
}

// recoveryReport is the output of `recover --json`.
type recoveryReport struct {
	NodeID             string                 `json:"nodeId"`
	ClusterID          string                 `json:"clusterId"`
	LastTerm           uint64                 `json:"lastTerm"`
	LastIndex          uint64                 `json:"lastIndex"`
	SnapshotTerm       uint64                 `json:"snapshotTerm"`
	SnapshotIndex      uint64                 `json:"snapshotIndex"`
	Members            []cluster.SurveyMember `json:"members"`
	ConfigurationIndex uint64                 `json:"configurationIndex"`
	Epoch              uint64                 `json:"epoch"`
	Tenants            int                    `json:"tenants"`
	Records            int                    `json:"records"`
	Locks              int                    `json:"locks"`
	LeftOut            []cluster.LeftOut      `json:"leftOut"`
	Peers              []cluster.RecoveryPeer `json:"peers"` // the voters of the recovered cluster
	NewClusterID       string                 `json:"newClusterId"`
	NewEpoch           uint64                 `json:"newEpoch"` // the upper bits of the recovered cluster's fences
	Prepared           bool                   `json:"prepared"` // the next start of the node does the recovery
}

func (r *recovery) report() recoveryReport {
	s := r.Survey
	return recoveryReport{
		NodeID: s.NodeID, ClusterID: s.ClusterID, LastTerm: s.LastTerm, LastIndex: s.LastIndex,
		SnapshotTerm: s.SnapshotTerm, SnapshotIndex: s.SnapshotIndex,
		Members: s.Members, ConfigurationIndex: s.ConfigurationIndex, Epoch: s.Epoch,
		Tenants: s.Tenants, Records: s.Records, Locks: s.Locks,
		LeftOut: r.leftOut, Peers: r.peers, NewClusterID: s.RecoveredID(r.peers), NewEpoch: s.RecoveredEpoch(),
		Prepared: s.Planned || r.done,
	}
}

// text describes the data that was found, the consequences of a recovery, and the next step.
func (r *recovery) text() string {
	s := r.Survey
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-14s %s\n", name, cli.Printable(fmt.Sprintf(format, args...)))
	}
	line("last term", "%d", s.LastTerm)
	line("last index", "%d", s.LastIndex)
	b.WriteString("  Compare these two with those of every other node that is left: recover the one with the highest\n" +
		"  term, among those the highest index. What only other nodes have is lost.\n")
	line("node", "%s", s.NodeID)
	line("cluster", "%s", s.ClusterID)
	for i, m := range s.Members {
		vote := ""
		if !m.Voter {
			vote = ", without a vote"
		}
		line(onFirst(i, "members"), "%s at %s%s", m.ID, m.Address, vote)
	}
	line("snapshot", "%s", snapshotText(s))
	line("holds", "%s, %s, %s", cli.Count(s.Records, "record"), cli.Count(s.Locks, "lock"), cli.Count(s.Tenants, "tenant"))
	line("fences", "epoch %d, then %d", s.Epoch, s.RecoveredEpoch())
	for i, m := range r.leftOut {
		line(onFirst(i, "left out"), "%s at %s %s", m.ID, m.Address, m.Answer)
	}
	for i, p := range r.peers {
		line(onFirst(i, "recovered as"), "%s at %s", p.ID, p.Address)
	}
	line("new cluster", "%s", s.RecoveredID(r.peers))
	b.WriteString(r.consequences())
	return b.String()
}

// onFirst returns name for index 0 and "" otherwise, so that only the first of several lines has a label.
func onFirst(i int, name string) string {
	if i > 0 {
		return ""
	}
	return name
}

func snapshotText(s cluster.Survey) string {
	if s.SnapshotIndex == 0 {
		return "none, everything is in the log"
	}
	return fmt.Sprintf("of index %d, term %d", s.SnapshotIndex, s.SnapshotTerm)
}

const recoveryMeaning = `
What it does: the node leaves its cluster and becomes a new one, with the voters above and with everything that is in its
own log and snapshot. New fences are greater than all of this node's epoch, also those granted by nodes that are lost.
If there was a restore or a recovery that this node has missed, name an epoch above that one's with --min-epoch.

What is kept: everything acknowledged that reached this node's log. What may be lost: acknowledged writes that had
reached a majority without this node. Entries that no majority had seen count as written from now on. Webhooks are
delivered only after: syllecta cluster release-deliveries

The data directories of all other nodes must not be started again as they are: they would go on as the old cluster.
Empty them, and let those machines join under new node ids.
`

const recoveryUnseenOthers = `
Members that do not answer may live all the same, behind a network that is cut. Make sure that they are gone for good.
`

const recoveryLivingOthers = `
Other members answer. If they have a majority, the cluster lives, and this node must not be recovered: start it as it is.
`

func (r *recovery) consequences() string {
	text := recoveryMeaning
	if slices.ContainsFunc(r.leftOut, func(m cluster.LeftOut) bool { return m.Living }) {
		text += recoveryLivingOthers
	} else if len(r.leftOut) > 0 {
		text += recoveryUnseenOthers
	}
	if len(r.peers) == 0 {
		text += "\nThis node is not a member by its own log: name it, and its raft address, with --peer.\n"
	}
	if len(r.peers) > 1 {
		text += "\nRecover both of these nodes with the same --peer list before you start one of them.\n"
	}
	switch {
	case r.done:
		text += "\nPrepared. The next start of this node carries it out.\n"
	case r.Planned:
		text += "\nA recovery was prepared before, and the next start of this node carries it out; remove peers.json from\n" +
			cli.Printable(r.dir) + " to give it up, or run this again with --yes to replace it.\n"
	default:
		text += "\nNothing was changed. Run it again with --yes to have the next start of this node carry it out.\n"
	}
	return text
}
