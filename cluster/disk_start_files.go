package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

// checkStartFilesEvery is how often a node checks that it can load its certificates, keys and tokens.
const checkStartFilesEvery = 3 * time.Second

// watchStartFiles regularly loads the files that the node needs at its next start, and publishes the errors in
// Facts.UnusableFiles. It runs until ctx ends.
//
// It loads the files even if they seem unchanged, because a file can become unusable while its modification time and size
// stay the same. For example, its owner or the mode of its directory can change, and a certificate can expire.
func (n *Node) watchStartFiles(ctx context.Context) {
	checks := slices.Clone(n.cfg.FileChecks)
	if c := n.handshake.certificates; c != nil {
		checks = append(checks, c.files.Check)
	}
	if keys := n.gossip.keys; keys != nil {
		checks = append(checks, keys.file.Check)
	}
	for len(checks) > 0 && ctxtime.Sleep(ctx, checkStartFilesEvery) {
		var faults []string
		for _, check := range checks {
			if err := check(); err != nil {
				faults = append(faults, oneLine(err.Error()))
			}
		}
		n.ownFacts.update(func(f *Facts) { f.UnusableFiles = faults })
	}
}
