package cluster

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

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
}

// check returns a logstore.ErrLost, or nil. It may be called on nil.
func (f *neededFiles) check(thorough bool) error {
	if f == nil {
		return nil
	}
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
