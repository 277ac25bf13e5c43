package dev

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// removedMark is the file that a node writes into its data directory when it learns of its removal from the cluster. Such a
// node can never start again.
const removedMark = "removed.json"

func (d *cluster) isRemoved(n *node) bool {
	_, err := os.Stat(filepath.Join(d.dir, n.name, removedMark))
	return err == nil
}

// members returns the nodes that have not been removed.
func (d *cluster) members() []*node { return slices.DeleteFunc(slices.Clone(d.nodes), d.isRemoved) }

// startMembers starts the nodes that have not been removed, and waits until they are ready. Afterwards, d.nodes has no others.
func (d *cluster) startMembers(ctx context.Context) error {
	members := d.members()
	for _, n := range members {
		if err := d.launch(n); err != nil {
			return err
		}
	}
	if err := d.awaitAll(ctx, members); err != nil {
		return err
	}

	for _, n := range d.nodes {
		if d.isRemoved(n) {
			d.checked("skipped %s, which was removed from the cluster", n.name)
		}
	}
	d.nodes = d.members()
	if len(d.nodes) == 0 {
		return errors.New("all nodes in this directory were removed from their cluster; use another --data-dir")
	}
	return nil
}
