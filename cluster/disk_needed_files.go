package cluster

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// checkFilesEvery is the shortest pause between two thorough checks of a node's files.
	checkFilesEvery = time.Second
	// A thorough check is slow on a node with very many files. So the pause is at least checkFilesRest times as long as the
	// last check took, but at most a minute.
	checkFilesRest = 100
)

// neededFiles are the files that the next start needs: the node's identity, its log and its newest snapshot.
type neededFiles struct {
	dir            string
	handshake      *handshake
	log, snapshots logstore.FileChecker
	names          logstore.DirCheck

	// mu guards the fields below. Each write to the log waits for a quick check, and mu is held during that whole check.
	// Otherwise one write could pass its check while another write's check is still examining a change to the files.
	mu      sync.Mutex
	watch   *nameWatch // nil if the system provides none
	watched bool       // the last quick check passed, and `watch` covers all directories with needed files
}

// check returns a logstore.ErrLost if a needed file is lost, and otherwise nil. The receiver may be nil. If thorough is
// false, the check is a quick one. A quick check must be cheap, because each commit waits for it. So it reads the files only
// after the kernel has reported a change.
//
// Without a watch, each quick check reads the directories instead, which is slower.
func (f *neededFiles) check(thorough bool) error {
	if f == nil {
		return nil
	}
	if thorough {
		return f.look(true)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watched && f.watch.quiet() {
		return nil
	}
	// Watch before looking, so that no change between the two goes unnoticed.
	watched := f.watch != nil && f.watchDirs()
	err := f.look(false)
	f.watched = watched && err == nil
	return err
}

// watchDirs asks the kernel to report changes in all directories with needed files, and returns whether that succeeded. A
// new snapshot is noticed too: it gets its final name by a rename, which counts as a change.
func (f *neededFiles) watchDirs() bool {
	snapshots := filepath.Join(f.dir, snapstore.Dir)
	if !f.watch.add(f.dir) || !f.watch.add(filepath.Join(f.dir, logstore.WALDir)) || !f.watch.add(snapshots) {
		return false
	}
	entries, err := os.ReadDir(snapshots)
	for _, e := range entries {
		dir := filepath.Join(snapshots, e.Name())
		if _, complete := snapstore.Order(e.Name()); !complete {
			continue
		}
		if !f.watch.add(dir) || !f.watch.add(filepath.Join(dir, liveRowsDir)) {
			return false
		}
	}
	return err == nil
}

func (f *neededFiles) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watch.close()
	f.watch = nil
	f.watched = false
}

func (f *neededFiles) look(thorough bool) error {
	return cmp.Or(f.names.Run(f.dir, thorough, f.checkIdentity), f.log.CheckFiles(thorough), f.snapshots.CheckFiles(thorough))
}

func (f *neededFiles) checkIdentity() error {
	wanted := map[string]string{
		nodeIDFile: string(f.handshake.clusterView.self), diskIDFile: f.handshake.diskID,
		clusterFile: f.handshake.binding.clusterID(),
	}
	for name, id := range wanted {
		path := filepath.Join(f.dir, name)
		// Other errors, such as a lack of descriptors, say nothing about the file.
		content, err := os.ReadFile(path)
		missing := errors.Is(err, fs.ErrNotExist)
		replaced := err == nil && !strings.Contains(string(content), id)
		if id != "" && (missing || replaced) {
			return logstore.Lost(path, nil)
		}
	}
	return nil
}

// watchFiles stops the node if the node has lost a file. It runs until ctx ends, and makes a thorough check at intervals.
//
// Each write to the log already makes a quick check, but the thorough check finds more. It finds truncated files. It also
// covers the working files of the store of results and events. The quick check leaves those out, because the node's next
// start discards them anyway.
//
// Only the thorough check notices that the data directory's path points somewhere else, because of a moved parent directory,
// a symbolic link or a mount. The same applies if another machine deletes a file on a network file system. The node may
// acknowledge writes until then.
func (n *Node) watchFiles(ctx context.Context) {
	for pause := checkFilesEvery; n.files != nil; {
		if !ctxtime.Sleep(ctx, pause) {
			return
		}
		start := time.Now()
		if err := n.files.check(true); err != nil {
			n.applier.fatal(err)
			return
		}
		if rows := n.State.rows.Load(); rows != nil {
			rows.CheckFiles()
		}
		pause = min(max(checkFilesEvery, checkFilesRest*time.Since(start)), time.Minute)
	}
}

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
