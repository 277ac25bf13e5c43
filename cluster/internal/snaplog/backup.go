package snaplog

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// Backup is the reader to give to raft.Restore for a verified backup. Raft passes it on to snapshotSink.ReadFrom, which
// recognises the type, and converts the backup into a snapshot.
type Backup struct {
	r         io.Reader
	to        fsm.Identity
	term      uint64 // the term in which the leader prepared the restore
	read      int64  // the bytes read from r
	installed atomic.Bool
}

// NewBackup returns a Backup that reads from r. The snapshot that is made from it gets the cluster identity in the parameter
// `to`. The snapshot store accepts the backup only during the given Raft term.
func NewBackup(r io.Reader, to fsm.Identity, term uint64) *Backup {
	return &Backup{r: r, to: to, term: term}
}

// Installed reports whether the backup has become the newest snapshot.
func (b *Backup) Installed() bool { return b.installed.Load() }

func (b *Backup) Read(p []byte) (int, error) {
	k, err := b.r.Read(p)
	b.read += int64(k)
	return k, err
}

// rebase converts a backup into a snapshot of this cluster.
func (s *snapshotSink) rebase(b *Backup) error {
	// If the term has changed since the restore was prepared, the identity in b.to may be outdated. Another leader may have
	// revoked API keys meanwhile, or raised the epoch (the upper bits of every fence).
	if s.meta.Term != b.term {
		return raft.ErrLeadershipLost
	}
	s.backup = b
	s.meta.Restored = true
	r, err := snapshot.NewReader(b)
	if err != nil {
		return err
	}
	return snapstore.WritePortable(s.SnapshotSink, snapstore.Meta(s.meta), func(w *snapshot.Writer) error {
		if _, err := fsm.Rebase(w, r, b.to, s.meta.Index, s.meta.Term); err != nil {
			return fmt.Errorf("rewrite a backup: %w", err)
		}
		return nil
	})
}
