package rollout

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// inspect checks all machines, and changes none. It goes through them one by one, because ssh and sudo may ask questions.
func (r *Rollout) inspect(ctx context.Context) error {
	if err := each(slices.Concat(r.Hosts, r.lost), func(h *Host) error { return r.logIn(ctx, h) }); err != nil {
		return r.withWayOut(err)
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
		return r.receiveSurvey(s)
	})
	if err != nil {
		return r.withWayOut(err)
	}
	for _, h := range r.Hosts {
		r.locate(ctx, h)
	}
	if err := each(slices.Concat(r.Hosts, r.lost), func(h *Host) error { return h.read(ctx) }); err != nil {
		return err
	}
	if err := each(r.Hosts, func(h *Host) error { return r.findData(ctx, h) }); err != nil {
		return err
	}
	if err := r.checkIdentities(); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	if err := CheckIDs(r.Hosts); err != nil {
		return err
	}
	if err := r.checkLost(ctx); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	return r.tryPorts(ctx, surveys)
}

func (r *Rollout) logIn(ctx context.Context, h *Host) error {
	if h.loggedIn {
		return nil
	}
	r.ssh.share(ctx, h)
	err := h.logIn(ctx, r.Term)
	h.loggedIn = err == nil
	return err
}

// withWayOut adds to the error of a machine how to go on without it. A command line can simply leave the machine out.
func (r *Rollout) withWayOut(err error) error {
	if !r.applies || len(r.Hosts) == 1 {
		return err
	}
	return fmt.Errorf("%w; if a node is lost or was removed, run cluster up with --replace or --remove", err)
}

// receiveSurvey reads what a machine says about its package and its node.
func (r *Rollout) receiveSurvey(s *session) error {
	h := s.host
	if err := s.receive(&h.packages); err != nil {
		return err
	}
	if h.packages.GoesBack && !r.applies {
		return fmt.Errorf("%s: the package has version %s, and the machine has the newer %s; to go back, leave out the machines",
			h.Login, h.packages.Offered, h.packages.Installed)
	}
	h.outdated = h.packages.Outdated
	h.Facts = machine.Facts{}
	err := s.receive(&h.Facts)
	h.wasServing = h.Serving
	h.hasData = h.ClusterID != ""
	return err
}

// locate decides a node's id and addresses.
func (r *Rollout) locate(ctx context.Context, h *Host) {
	h.ID = cmp.Or(h.ID, h.NodeID, DefaultID(h.Address))
	switch {
	case r.applies && h.ClusterID == "":
		h.At = addressesIn(r.file.SettingsOf(r.nodeOf(h)))
	case h.SetUp: // a node keeps the addresses in its settings
		h.Address = HostOf(h.At.HTTP)
	default:
		h.resolveAlias(ctx)
		h.At = machine.AddressesOf(h.Address)
	}
}

// findData looks into the file's data_dir of a machine that has no settings. The survey has looked only into the default directory, and a
// reinstalled machine may have kept its data disk.
func (r *Rollout) findData(ctx context.Context, h *Host) error {
	if !r.applies || h.SetUp {
		return nil
	}
	want := r.file.SettingsOf(r.nodeOf(h))
	if h.ClusterID == "" {
		h.DataDir = want.Plain("data_dir")
		var err error
		if h.NodeID, h.ClusterID, err = h.identity(ctx); err != nil {
			return err
		}
	}
	h.hasData = h.ClusterID != ""
	h.reinstalled = h.hasData && h.ClusterID == r.ownClusterID() && h.service.Stopped()
	if h.reinstalled {
		h.At = addressesIn(want)
	}
	return nil
}

// identity reads the ids of the node and the cluster in the machine's data directory. Each is "" if its file is missing or damaged.
func (h *Host) identity(ctx context.Context) (nodeID, clusterID string, err error) {
	nodePath, clusterPath := path.Join(h.DataDir, "node-id"), path.Join(h.DataDir, "cluster.json")
	if err := h.fetch(ctx, nodePath, clusterPath); err != nil {
		return "", "", err
	}
	var binding struct{ ClusterID string }
	firstLine, _, _ := strings.Cut(string(h.files[clusterPath]), "\n") // the node verifies the checksum in the second line
	_ = json.Unmarshal([]byte(firstLine), &binding)
	return strings.TrimSpace(string(h.files[nodePath])), binding.ClusterID, nil
}

// addressesIn returns the addresses that checked settings advertise.
func addressesIn(values settings.Values) machine.Addresses {
	at := machine.Addresses{HTTP: values.Get("http_advertise"), Raft: values.Get("raft_advertise"), Gossip: values.Get("gossip_advertise")}
	if u, err := url.Parse(at.HTTP); err == nil && u.Host != "" {
		at.HTTP = machine.HTTPAddress(u)
	}
	return at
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

// members returns the machines that belonged to a cluster at the start of the run.
func (r *Rollout) members() []*Host { return r.where(func(h *Host) bool { return h.ClusterID != "" }) }

// checkIdentities refuses machines that do not belong together, or do not belong to the operator's directory.
func (r *Rollout) checkIdentities() error {
	members := r.members()
	if err := each(r.Hosts, func(h *Host) error { return r.checkIdentity(h, members) }); err != nil {
		return err
	}
	if len(members) == 0 {
		return r.checkBootstrap()
	}
	own := r.ownClusterID()
	r.foreign = own != "" && own != members[0].ClusterID
	if r.foreign && r.applies {
		return fmt.Errorf("the machines have the cluster %s, and %s is of the cluster %s; if you recovered or rebuilt the cluster, delete %s; "+
			"otherwise read the runbook with: syllecta manual emergencies/started-empty.md",
			members[0].ClusterID, r.Dir.Path(""), own, r.Dir.Path(clusterIDFile))
	}
	return nil
}

func (r *Rollout) checkIdentity(h *Host, members []*Host) error {
	switch first := r.where(func(other *Host) bool { return other.ID == h.ID })[0]; {
	case first != h:
		return fmt.Errorf("%s and %s would both be the node %s", first.Login, h.Login, h.ID)
	case h.NodeID != "" && h.NodeID != h.ID:
		return fmt.Errorf("%s has the data of the node %s in %s; the new id %s needs an empty directory", h.Login, h.NodeID, h.DataDir, h.ID)
	case h.ClusterID != "" && h.ClusterID != members[0].ClusterID:
		return fmt.Errorf("%s and %s belong to different clusters, %s and %s", members[0].Login, h.Login, members[0].ClusterID, h.ClusterID)
	case h.ClusterID != "" && !h.reinstalled && (!h.SetUp || len(h.CAs) == 0):
		return fmt.Errorf("%s has the data of a cluster in %s, but no certificates; manage such a cluster by hand", h.Login, h.DataDir)
	case h.ClusterID == "" && h.Alone && len(r.Hosts) > 1 && !r.applies && !r.Bootstrap:
		return fmt.Errorf("%s would create a cluster of its own; in its settings, replace the line for bootstrap by one for join", h.Login)
	}
	return r.checkCA(h)
}

// checkCA refuses a machine that was set up for another cluster.
func (r *Rollout) checkCA(h *Host) error {
	its := h.certificates(machine.CA)
	if len(its) == 0 {
		its = parseCertificates(h.files[machine.ConfigDir+machine.CA])
	}
	known := r.knownCAs()
	if len(its) == 0 || slices.ContainsFunc(its, func(ca *x509.Certificate) bool { return slices.ContainsFunc(known, ca.Equal) }) {
		return nil
	}
	return fmt.Errorf("%s was set up for a cluster whose CA is not in %s; name that cluster's directory with --dir", h.Login, r.Dir.Path(""))
}

// knownCAs returns the CAs of the directory's cluster. The members know them better if the directory is new, or has their cluster's id.
func (r *Rollout) knownCAs() []*x509.Certificate {
	known := r.Dir.CAs()
	own := r.ownClusterID()
	isNew := len(known) == 0 && own == ""
	if witnesses := r.witnesses(); r.rebuildsWithoutDirectory() && len(witnesses) > 0 {
		return witnesses[0].certificates(machine.CA)
	}
	for _, h := range r.members() {
		if isNew || h.ClusterID == own {
			known = append(known, h.certificates(machine.CA)...)
		}
	}
	return known
}

// checkBootstrap decides whether machines without data may create a cluster. A disk that looks empty may only be unmounted.
func (r *Rollout) checkBootstrap() error {
	const wayOut = "if the data is lost, read the runbook with: syllecta manual emergencies/all-nodes-lost.md"
	hadCluster := r.ownClusterID() != "" || (len(r.Dir.CAs()) > 0 && !r.has(FoundersFile))
	setUp := r.where(func(h *Host) bool { return h.SetUp })
	absent := r.Dir.Others(r.Hosts)
	switch {
	case len(r.lost) > 0:
		return errors.New("no other machine has the cluster's data, so no node can be replaced; " + wayOut)
	case r.Bootstrap:
		return nil
	case hadCluster && len(setUp) > 0:
		return fmt.Errorf("no machine has the cluster's data, although %s is set up to keep it in %s; mount the disks; %s",
			setUp[0].Login, setUp[0].DataDir, wayOut)
	case r.applies:
		return errors.New("no machine has a cluster's data; mount the disks, or add --bootstrap to create an empty cluster")
	case len(absent) > 0:
		return fmt.Errorf("none of these machines has a cluster, but %s also has the nodes %s, which may have one; name their machines, too, "+
			"or add --bootstrap if those nodes are gone", r.Dir.Path(""), strings.Join(absent, ", "))
	}
	return nil
}

// checkNew refuses a new node whose id or address the cluster knows already.
func (r *Rollout) checkNew(ctx context.Context, view *types.Cluster) error {
	err := each(r.where(func(h *Host) bool { return h.joins }), func(h *Host) error {
		if slices.Contains(view.RemovedNodeIDs, h.ID) {
			return fmt.Errorf("%s was removed from the cluster; %s", h.ID, r.howToReplace(h, h.ID))
		}
		at := slices.IndexFunc(view.Nodes, func(n types.Node) bool { return n.ID == h.ID || n.RaftAddr == h.At.Raft })
		if at < 0 || h.hasJoined(ctx) {
			return nil
		}
		id := view.Nodes[at].ID
		return fmt.Errorf("%s lacks the data of the member %s in %s; mount its disk, or %s", h.Login, id, h.DataDir, r.howToReplace(h, id))
	})
	if err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	return nil
}

func (r *Rollout) howToReplace(h *Host, id string) string {
	switch {
	case !r.applies:
		return fmt.Sprintf("remove %s if it is a member, and give it a new id, as in %[1]sb=%s", id, h.Login)
	case id != h.ID:
		return fmt.Sprintf("name it %s in %s again, and add --replace %[1]s", id, r.FilePath)
	}
	return "give it a new id with --replace " + id
}

// hasJoined reports whether a node that was waiting at the time of the survey has found the cluster since.
func (h *Host) hasJoined(ctx context.Context) bool {
	var now machine.Facts
	return h.NodeID != "" && h.run(ctx, surveyAgain, nil, &now) == nil && now.ClusterID != ""
}

// tryPorts tries the ways to and from each machine that is not yet a member. The members' health shows whether they reach each other.
func (r *Rollout) tryPorts(ctx context.Context, surveys map[*Host]*session) error {
	for _, from := range r.Hosts {
		_ = json.NewEncoder(surveys[from].in).Encode(r.trialFrom(from)) // receive reports why a survey has ended
	}
	var failures []string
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
	return ctx.Err()
}

func (r *Rollout) trialFrom(from *Host) machine.Trial {
	var trial machine.Trial
	if !from.SetUp {
		trial.Host = from.Address
	}
	for _, to := range r.Hosts {
		servesNewcomer := to.Serving && from.ClusterID == ""
		if to == from || !(to.Listens || servesNewcomer) {
			continue
		}
		if !to.Listens {
			for _, address := range []string{to.At.HTTP, to.At.Raft, to.At.Gossip} {
				trial.Peers = append(trial.Peers, machine.Peer{Network: "tcp", Address: address})
			}
			continue
		}
		held := to.heldAddresses()
		trial.Peers = append(trial.Peers, peerIfHeld("tcp", to.At.HTTP, held.HTTP)...)
		trial.Peers = append(trial.Peers, peerIfHeld("tcp", to.At.Raft, held.Raft)...)
		trial.Peers = append(trial.Peers, peerIfHeld("tcp", to.At.Gossip, held.Gossip)...)
		trial.Peers = append(trial.Peers, peerIfHeld("udp", to.At.Gossip, held.Gossip)...)
	}
	return trial
}

// heldAddresses returns the addresses at which the survey of an empty machine listens.
func (h *Host) heldAddresses() machine.Addresses {
	if h.SetUp {
		return addressesIn(h.settings)
	}
	return machine.AddressesOf(h.Address)
}

// peerIfHeld leaves out an address that the file has changed, because nothing listens there yet.
func peerIfHeld(network, address, held string) []machine.Peer {
	if address != held {
		return nil
	}
	return []machine.Peer{{Network: network, Address: address}}
}
