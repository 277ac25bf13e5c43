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

// Scan verifies the files of the newest snapshot slowly, and tells Damage of a bad one. When another snapshot replaces that one,
// it goes on with the files that both have, so that it keeps no snapshot from being removed.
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

// VerifyTables verifies the tables of a checkpoint at full speed. If a node has removed the checkpoint, rows still has them.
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
		if err != nil && !errors.Is(err, os.ErrNotExist) { // OpenRows has seen it; a compaction has read it since
			return err
		}
	}
	return nil
}

// scan verifies those of its files that are wanted, or all for nil, until there is a newer snapshot. It returns the rest.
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
