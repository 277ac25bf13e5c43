package cluster

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
	// checkFilesRest lengthens that pause on a node with very many files, as a multiple of the time that a check took.
	checkFilesRest = 100
)

// neededFiles are the files that the next start needs: the node's identity, its log and its newest snapshot.
type neededFiles struct {
	dir            string
	handshake      *handshake
	log, snapshots logstore.FileChecker
	names          logstore.DirCheck

	mu      sync.Mutex // held during a quick check, so that no write overtakes the one that has learnt of a change
	watch   *nameWatch // nil if the system has none to give
	watched bool       // the last quick check passed, and watch covers all its directories
}

// check returns a logstore.ErrLost, or nil. It may be called on nil. Each commit waits for a quick check, so that check looks at
// the files only after the kernel has reported a change.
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
	watched := f.watch != nil && f.watchDirs() // first, so that no change falls between the look and the watch
	err := f.look(false)
	f.watched = watched && err == nil
	return err
}

// watchDirs reports whether it could watch all directories with needed files. A new snapshot gets its name by a rename, which counts
// as a change.
func (f *neededFiles) watchDirs() bool {
	snapshots := filepath.Join(f.dir, snapstore.Dir)
	if !f.watch.add(f.dir) || !f.watch.add(filepath.Join(f.dir, logstore.WALDir)) || !f.watch.add(snapshots) {
		return false
	}
	entries, err := os.ReadDir(snapshots)
	for _, e := range entries {
		dir := filepath.Join(snapshots, e.Name())
		if _, complete := snapstore.Order(e.Name()); complete && (!f.watch.add(dir) || !f.watch.add(filepath.Join(dir, liveRowsDir))) {
			return false
		}
	}
	return err == nil
}

func (f *neededFiles) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watch.close()
	f.watch, f.watched = nil, false
}

func (f *neededFiles) look(thorough bool) error {
	return cmp.Or(f.names.Run(f.dir, thorough, f.checkIdentity), f.log.CheckFiles(thorough), f.snapshots.CheckFiles(thorough))
}

func (f *neededFiles) checkIdentity() error {
	wanted := map[string]string{
		nodeIDFile: string(f.handshake.roster.self), diskIDFile: f.handshake.diskID, clusterFile: f.handshake.binding.clusterID(),
	}
	for name, id := range wanted {
		path := filepath.Join(f.dir, name)
		// Other errors, such as a lack of descriptors, say nothing about the file.
		content, err := os.ReadFile(path)
		if id != "" && (errors.Is(err, fs.ErrNotExist) || err == nil && !strings.Contains(string(content), id)) {
			return logstore.Lost(path, nil)
		}
	}
	return nil
}

// watchFiles stops the node when it has lost a file, until ctx ends. Each write of the log makes a quick check. This one also finds
// files that were cut short, and looks at the live rows, which a start discards.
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
