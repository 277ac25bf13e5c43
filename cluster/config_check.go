package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
)

// IdentityIn returns the ids of the node and the cluster to which a data directory belongs. Each is "" until the node has one.
func IdentityIn(dir string) (nodeID, clusterID string, err error) {
	if nodeID, err = readIdentity(dir, nodeIDFile, namePattern, logstore.BoltFile, logstore.WALDir); err != nil {
		return "", "", err
	}
	var binding bindingFile
	if err := readDocument(filepath.Join(dir, clusterFile), &binding); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nodeID, "", fmt.Errorf("read this node's cluster membership: %w", err)
	}
	return nodeID, binding.ClusterID, nil
}

// CheckConfig returns an error if [Open] would refuse the configuration, its certificates or its keys, or if they do not
// match the data directory. It writes nothing, so it is safe to call while the node runs. The returned nodeID is "" if the
// node would generate a random id.
func CheckConfig(cfg Config) (nodeID string, err error) {
	cfg = cfg.withDefaults()
	if err := errors.Join(cfg.validate(), refuseRemoved(cfg.DataDir)); err != nil {
		return "", err
	}

	certificates, err := loadNodeCertificates(cfg, raft.ServerID(cfg.NodeID))
	if err != nil {
		return "", err
	}
	if certificates != nil {
		cfg.NodeID = string(certificates.id())
	}
	kept, err := keptIdentity(cfg.DataDir, cfg.NodeID)
	if err != nil {
		return "", err
	}
	if _, err := openClusterBinding(cfg.DataDir, cfg.ClusterName); err != nil {
		return "", err
	}

	kind, kindErr := logstore.KindIn(cfg.DataDir)
	hasLog := kindErr == nil && kind != ""
	if hasLog && cfg.LogStore != logstore.Auto && cfg.LogStore != kind {
		return "", fmt.Errorf("%s uses the log store %s, not %s; see syllecta log-store convert",
			cfg.DataDir, kind, cfg.LogStore)
	}

	if cfg.GossipAddr != "" {
		if _, _, err = splitAddr(cfg.GossipAdvertise); err == nil && cfg.GossipKeyFile != "" {
			_, err = loadGossipKeys(cfg.GossipKeyFile)
		}
	}
	return cmp.Or(kept, cfg.NodeID), err
}
