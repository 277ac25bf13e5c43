package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

// checkStartFilesEvery is how often a node loads its certificates, keys and tokens on trial.
const checkStartFilesEvery = 3 * time.Second

// watchStartFiles reports the files at which the next start would fail, until ctx ends. It loads them even if they seem unchanged,
// because a new owner, a directory's mode and a certificate's expiry leave no trace in a file's time or size.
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
