package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// inspect checks all machines without changing them. It goes through them one by one, because ssh and sudo may prompt the
// operator.
func (r *Rollout) inspect(ctx context.Context) error {
	if err := r.reachEach(slices.Concat(r.Hosts, r.lost), func(h *Host) error { return r.logIn(ctx, h) }); err != nil {
		return r.withRemovalHint(err)
	}
	if err := r.lockAll(ctx, slices.Concat(r.Hosts, r.lost)); err != nil {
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
	err := r.reachEach(r.Hosts, func(h *Host) error {
		s, err := h.start(ctx, script, r.Package)
		if err != nil {
			return err
		}
		surveys[h] = s
		return r.receiveSurvey(s)
	})
	if err != nil {
		return r.withRemovalHint(err)
	}

	for _, h := range r.Hosts {
		r.locate(ctx, h)
	}
	if err := r.reachEach(slices.Concat(r.Hosts, r.lost), func(h *Host) error { return h.read(ctx) }); err != nil {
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

// withRemovalHint adds a hint to a machine's error, which tells the operator how to continue without that machine. If the
// machines were named on the command line, no hint is needed, because the operator can simply leave the machine out.
func (r *Rollout) withRemovalHint(err error) error {
	if !r.applies || len(r.Hosts) <= 1 {
		return err
	}
	return fmt.Errorf("%w; if a node is lost or was removed, run cluster up with --replace or --remove", err)
}

// receiveSurvey reads the output of the survey script, which describes the package and the node on a machine.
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

// findData looks for a node's data on a machine that is not set up, because a reinstalled machine may have kept its data
// disk. The survey script, which has inspected the machine before, looks only in the default data directory. findData looks
// in the data_dir that cluster.toml names.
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
	nodePath := path.Join(h.DataDir, "node-id")
	clusterPath := path.Join(h.DataDir, "cluster.json")
	if err := h.fetch(ctx, nodePath, clusterPath); err != nil {
		return "", "", err
	}
	var binding struct{ ClusterID string }
	firstLine, _, _ := strings.Cut(string(h.files[clusterPath]), "\n") // the node verifies the checksum in the second line
	_ = json.Unmarshal([]byte(firstLine), &binding)
	return strings.TrimSpace(string(h.files[nodePath])), binding.ClusterID, nil
}

// addressesIn returns the advertised addresses in settings, which must be valid.
func addressesIn(values settings.Values) machine.Addresses {
	at := machine.Addresses{
		HTTP:   values.Get("http_advertise"),
		Raft:   values.Get("raft_advertise"),
		Gossip: values.Get("gossip_advertise"),
	}
	if u, err := url.Parse(at.HTTP); err == nil && u.Host != "" {
		at.HTTP = machine.HTTPAddress(u)
	}
	return at
}

// DefaultID returns the id that a new node gets if the operator has given only the node's address.
func DefaultID(address string) string { return strings.ReplaceAll(address, ":", "-") }

// each calls do for every machine, and returns all errors.
func each(hosts []*Host, do func(*Host) error) (all error) {
	for _, h := range hosts {
		err := do(h)
		if all == nil {
			all = err
		} else if err != nil {
			all = fmt.Errorf("%w; %w", all, err)
		}
	}
	return all
}
