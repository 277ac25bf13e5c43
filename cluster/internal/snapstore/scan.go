package snapstore

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
)

// Scan slowly verifies the files of the newest snapshot, and calls Store.Damage for a damaged file. If a newer snapshot
// appears meanwhile, Scan switches to it, so that the old snapshot can be removed. After the switch, Scan verifies only the
// remaining files that both snapshots share.
func (s *Store) Scan(ctx context.Context) error {
	paced := &pacedWriter{dst: io.Discard, ctx: ctx, begun: time.Now()}
	var left map[file]bool
	for left == nil || len(left) > 0 {
		opened, err := s.pinNewest()
		if opened == nil {
			return err
		}
		left, err = opened.scan(left, paced)
		opened.noteDamage(err)
		_ = opened.Close() // it has no error
		if err != nil {
			return err
		}
	}
	return nil
}

// VerifyTables verifies the table files of a checkpoint at full speed. The parameter `rows` is the store that OpenRows has
// created from the checkpoint, so its directory has hard links to the same tables. If a running node removes the checkpoint
// meanwhile, VerifyTables reads the tables through those links.
func (s *Snapshot) VerifyTables(ctx context.Context, rows *Rows) error {
	for _, f := range s.files {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !rowstore.Immutable(f.Name) {
			continue
		}
		err := f.copyFrom(filepath.Join(s.path, rowsDir), io.Discard)
		if errors.Is(err, os.ErrNotExist) {
			err = f.copyFrom(rows.dir, io.Discard)
		}
		// A table may be missing from both directories, which is not an error. The table existed when OpenRows ran, so a
		// compaction of the store `rows` must have read and removed it since.
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// scan verifies those files of the snapshot that are in the set `wanted`, or all files if `wanted` is nil. It stops when a
// newer snapshot exists, and returns the files that it has not verified yet.
func (s *Snapshot) scan(wanted map[file]bool, dst io.Writer) (left map[file]bool, err error) {
	left = make(map[file]bool)
	replaced := false
	for _, f := range s.files {
		switch {
		case wanted != nil && !wanted[f]:
		case replaced:
			left[f] = true
		default:
			if err := f.copyFrom(filepath.Join(s.path, rowsDir), dst); err != nil {
				return nil, err
			}
			newest, err := Newest(s.store.dir)
			if err != nil {
				return nil, err
			}
			replaced = newest != s.path
		}
	}
	return left, nil
}
