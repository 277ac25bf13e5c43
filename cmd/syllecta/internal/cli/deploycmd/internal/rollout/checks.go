package rollout

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

// inspect checks all machines, and changes none. It goes through them one by one, because ssh and sudo may ask questions.
func (r *Rollout) inspect(ctx context.Context) error {
	if err := each(r.Hosts, func(h *Host) error { return h.logIn(ctx, r.Term) }); err != nil {
		return err
	}
	surveys := map[*Host]*session{}
	defer func() {
		for _, s := range surveys {
			_ = s.end() // receive has reported the failures that matter
		}
	}()
	script := surveyInstalled
	if r.Package != nil {
		script = fmt.Sprintf(surveyWithPackage, len(r.Package))
	}
	err := each(r.Hosts, func(h *Host) error {
		s, err := h.start(ctx, script, r.Package)
		if err != nil {
			return err
		}
		surveys[h] = s
		var installed struct{ Outdated bool }
		if err := s.receive(&installed); err != nil {
			return err
		}
		h.outdated = installed.Outdated
		return s.receive(&h.Facts)
	})
	if err != nil {
		return err
	}
	for _, h := range r.Hosts {
		if h.ID = cmp.Or(h.ID, h.NodeID, DefaultID(h.Address)); h.SetUp {
			h.Address, _, _ = net.SplitHostPort(h.At.HTTP) // a node keeps the addresses in its settings
		} else {
			h.resolveAlias(ctx)
			h.At = machine.AddressesOf(h.Address)
		}
	}
	if err := r.checkIdentities(); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	return r.tryPorts(ctx, surveys)
}

// DefaultID returns the id of a new node whose operator has named only its address.
func DefaultID(address string) string { return strings.ReplaceAll(address, ":", "-") }

// each calls do for every machine, and returns all errors.
func each(hosts []*Host, do func(*Host) error) (all error) {
	for _, h := range hosts {
		if err := do(h); all == nil {
			all = err
		} else if err != nil {
			all = fmt.Errorf("%w; %w", all, err)
		}
	}
	return all
}

// member returns a machine that belongs to a cluster, or nil.
func (r *Rollout) member() *Host {
	if members := r.where(func(h *Host) bool { return h.ClusterID != "" }); len(members) > 0 {
		return members[0]
	}
	return nil
}

// checkIdentities refuses machines that do not belong together, or do not belong to the operator's directory.
func (r *Rollout) checkIdentities() error {
	ca, member := r.Dir.CA(), r.member()
	err := each(r.Hosts, func(h *Host) error {
		trusts := slices.ContainsFunc(h.CAs, func(der []byte) bool { return bytes.Equal(der, ca) })
		switch first := r.where(func(other *Host) bool { return other.ID == h.ID })[0]; {
		case first != h:
			return fmt.Errorf("%s and %s would both be the node %s", first.Login, h.Login, h.ID)
		case h.NodeID != "" && h.NodeID != h.ID:
			return fmt.Errorf("%s has the data of the node %s in %s; the new id %s needs an empty directory", h.Login, h.NodeID, h.DataDir, h.ID)
		case h.ClusterID != "" && h.ClusterID != member.ClusterID:
			return fmt.Errorf("%s and %s belong to different clusters, %s and %s", member.Login, h.Login, member.ClusterID, h.ClusterID)
		case h.ClusterID != "" && (!h.SetUp || len(h.CAs) == 0):
			return fmt.Errorf("%s has the data of a cluster in %s, but no certificates; manage such a cluster by hand", h.Login, h.DataDir)
		case len(h.CAs) > 0 && !trusts:
			return fmt.Errorf("%s was set up for a cluster whose CA is not in %s; name that cluster's directory with --dir", h.Login, r.Dir.Path(""))
		case h.ClusterID == "" && h.Alone && len(r.Hosts) > 1:
			return fmt.Errorf("%s would create a cluster of its own; in its settings, replace the line for bootstrap by one for join", h.Login)
		}
		return nil
	})
	if err != nil || member != nil {
		return err
	}
	hadCluster := r.has(clusterIDFile) || ca != nil && !r.has(FoundersFile)
	if setUp := r.where(func(h *Host) bool { return h.SetUp }); hadCluster && len(setUp) > 0 {
		return fmt.Errorf("no machine has the cluster's data, although %s is set up to keep it in %s; mount the disks, or "+
			"read the runbook with: syllecta manual emergencies/all-nodes-lost.md", setUp[0].Login, setUp[0].DataDir)
	}
	if absent := r.Dir.Others(r.Hosts); len(absent) > 0 {
		return fmt.Errorf("none of these machines has a cluster, but %s also has the nodes %s, which may have one; name their machines, too, "+
			"or choose another --dir for a new cluster", r.Dir.Path(""), strings.Join(absent, ", "))
	}
	return nil
}

// tryPorts tries the ways to and from each machine that is not yet a member. The members' health shows whether they reach each other.
func (r *Rollout) tryPorts(ctx context.Context, surveys map[*Host]*session) error {
	var fromHere machine.Trial
	for _, from := range r.Hosts {
		var trial machine.Trial
		if !from.SetUp {
			trial.Host = from.Address
		}
		for _, to := range r.where(func(to *Host) bool { return to != from && (to.Listens || to.Serving && from.ClusterID == "") }) {
			for _, address := range []string{to.At.HTTP, to.At.Raft, to.At.Gossip} {
				trial.Peers = append(trial.Peers, machine.Peer{Network: "tcp", Address: address})
			}
			if to.Listens {
				trial.Peers = append(trial.Peers, machine.Peer{Network: "udp", Address: to.At.Gossip})
			}
		}
		if from.Listens || from.Serving {
			fromHere.Peers = append(fromHere.Peers, machine.Peer{Network: "tcp", Address: from.At.HTTP})
		}
		_ = json.NewEncoder(surveys[from].in).Encode(trial) // receive reports why a survey has ended
	}
	var failures []string
	for _, failure := range fromHere.Run(ctx).Failures {
		failures = append(failures, "this machine "+failure)
	}
	for _, h := range r.Hosts {
		var outcome machine.Outcome
		if err := surveys[h].receive(&outcome); err != nil {
			return err
		}
		for _, failure := range outcome.Failures {
			failures = append(failures, h.Address+" "+failure)
		}
	}
	if len(failures) > 0 {
		return cli.Fail(cli.ExitUnreachable, errors.New(strings.Join(failures, "; ")))
	}
	return nil
}
