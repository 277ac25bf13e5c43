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

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// receiveSurvey reads the output of the survey script, which describes the package and the node on a machine.
func receiveSurvey(s *survey, running *session) error {
	h := running.host
	if err := running.receive(&h.packages); err != nil {
		return err
	}
	h.outdated = h.packages.Outdated
	if cluster.IsTooOld(h.packages.After) {
		return nil // that binary may be unable to make a survey, and checkReleases rejects the run
	}
	if h.packages.GoesBack && !s.applies {
		return fmt.Errorf("%s: the package has version %s, and the machine has the newer %s; "+
			"to downgrade, run the command without host arguments",
			h.Login, h.packages.Offered, h.packages.Installed)
	}
	h.Facts = machine.Facts{}
	err := running.receive(&h.Facts)
	h.wasServing = h.Serving
	h.hasData = h.ClusterID != ""
	return err
}

// readMachines reads the settings of all machines, and finds their data.
func readMachines(ctx context.Context, s *survey) error {
	for _, h := range s.Hosts {
		locate(ctx, s, h)
	}
	if err := s.reachEach(slices.Concat(s.Hosts, s.lost), func(h *Host) error { return h.read(ctx) }); err != nil {
		return err
	}
	if err := each(s.Hosts, func(h *Host) error { return findData(ctx, s, h) }); err != nil {
		return err
	}
	return each(s.lost, func(h *Host) error { return findLostData(ctx, s, h) })
}

// locate decides a node's id and addresses.
func locate(ctx context.Context, s *survey, h *Host) {
	h.ID = cmp.Or(h.ID, h.NodeID, DefaultID(h.Address))
	switch {
	case s.applies && h.ClusterID == "":
		h.At = addressesIn(s.file.SettingsOf(s.nodeOf(h)))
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
func findData(ctx context.Context, s *survey, h *Host) error {
	if !s.applies || h.SetUp {
		return nil
	}
	want := s.file.SettingsOf(s.nodeOf(h))
	if h.ClusterID == "" {
		h.DataDir = want.Plain("data_dir")
		var err error
		if h.NodeID, h.ClusterID, err = h.identity(ctx); err != nil {
			return err
		}
	}
	h.hasData = h.ClusterID != ""
	h.reinstalled = h.hasData && h.ClusterID == s.dir.clusterID && h.service.Stopped()
	if h.reinstalled {
		h.At = addressesIn(want)
	}
	return nil
}

// findLostData finds out which node's data is on a machine that is to be emptied. It reads the machine's files
// directly, because the survey script would fail on damaged data.
func findLostData(ctx context.Context, s *survey, h *Host) (err error) {
	h.DataDir = h.settings.Get("data_dir")
	// A machine without a node certificate in its settings was reinstalled. It may have kept its data disk, so look in
	// the data directory that cluster.toml names.
	if h.settings.Get("node_cert_file") == "" {
		h.DataDir = s.file.SettingsOf(s.nodeOf(h)).Plain("data_dir")
	}
	h.NodeID, _, err = h.identity(ctx)
	return err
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
