package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// clusterFile is the file that says to which cluster a data directory belongs.
const clusterFile = "cluster.json"

// bindingFile is the content of clusterFile.
type bindingFile struct {
	documentHead
	ClusterName string `json:"clusterName"`
	ClusterID   string `json:"clusterId"`
	// InitialVoters are the initial voters of a cluster that this node has agreed to bootstrap. It agrees to one set only,
	// even after a restart, so two overlapping sets cannot both create a cluster. InitialVoters is nil after the node
	// has joined an existing cluster.
	InitialVoters []raft.ServerID `json:"initialVoters,omitempty"`
}

// clusterBinding records the cluster to which this node belongs, or which it has agreed to bootstrap. mu guards the field
// kept, which changes only after the file was written.
type clusterBinding struct {
	path string // "" keeps the binding in memory only

	mu   sync.Mutex
	kept bindingFile
}

// openClusterBinding reads the binding from the data directory. It rejects a directory whose cluster name differs from
// the configured one.
func openClusterBinding(dir, clusterName string) (*clusterBinding, error) {
	b := &clusterBinding{}
	if dir == "" {
		return b, nil
	}
	b.path = filepath.Join(dir, clusterFile)
	err := readDocument(b.path, &b.kept)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read this node's cluster membership: %w", err)
	}
	if kept := b.kept.ClusterName; kept != "" && kept != clusterName {
		return nil, fmt.Errorf("this data directory belongs to cluster %q, not %q; correct --cluster-name, or use another directory",
			kept, clusterName)
	}
	return b, nil
}

// clusterID returns the id of this node's cluster; "" without one.
func (b *clusterBinding) clusterID() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept.ClusterID
}

// joined reports whether this node is bound to an existing cluster.
func (b *clusterBinding) joined() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept.ClusterID != "" && b.kept.InitialVoters == nil
}

// initialVoters returns the cluster id and the voters that this node has agreed to. voters is nil without an agreement.
func (b *clusterBinding) initialVoters() (clusterID string, voters []raft.ServerID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept.ClusterID, b.kept.InitialVoters
}

// bind saves this node's agreement to bootstrap one cluster with these voters. It fails if the node has agreed to another
// cluster or to other voters, or has joined a cluster.
func (b *clusterBinding) bind(clusterName, clusterID string, voters []raft.ServerID) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.objection(clusterID, voters); err != nil || b.kept.ClusterID != "" {
		return err
	}
	return b.keep(bindingFile{documentHead{documentVersion}, clusterName, clusterID, slices.Clone(voters)})
}

// canBind returns the error that bind would return, and saves nothing.
func (b *clusterBinding) canBind(clusterID string, voters []raft.ServerID) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.objection(clusterID, voters)
}

// objection returns why this node cannot agree, or nil. The caller holds mu.
func (b *clusterBinding) objection(clusterID string, voters []raft.ServerID) error {
	switch kept := b.kept; {
	case kept.ClusterID == "":
		return nil
	case kept.InitialVoters == nil:
		return fmt.Errorf("it belongs to cluster %s", kept.ClusterID)
	case !slices.Equal(kept.InitialVoters, voters):
		return fmt.Errorf("it has already agreed to bootstrap with %v; run only these nodes until the cluster exists, "+
			"or move its data directory aside if that is no longer possible", kept.InitialVoters)
	case kept.ClusterID != clusterID:
		return fmt.Errorf("it has already agreed to bootstrap cluster %s with the same nodes; if %s has since lost its disk, "+
			"move the data directories of all these nodes aside", kept.ClusterID, kept.InitialVoters[0])
	}
	return nil
}

// join binds this node to an existing cluster.
func (b *clusterBinding) join(clusterName, clusterID string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.kept.ClusterID == clusterID && b.kept.InitialVoters == nil {
		return nil
	}
	if b.kept.ClusterID != "" && b.kept.ClusterID != clusterID {
		return fmt.Errorf("this node already belongs to cluster %s", b.kept.ClusterID)
	}
	return b.keep(bindingFile{documentHead{documentVersion}, clusterName, clusterID, nil})
}

// recover binds this node to the new cluster that a recovery creates.
func (b *clusterBinding) recover(clusterName, clusterID string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.keep(bindingFile{documentHead{documentVersion}, clusterName, clusterID, nil})
}

// keep saves the binding. The caller holds mu.
func (b *clusterBinding) keep(next bindingFile) error {
	if b.path != "" {
		if err := writeDocument(b.path, next); err != nil {
			return fmt.Errorf("save %s: %w", clusterFile, err)
		}
	}
	b.kept = next
	return nil
}
