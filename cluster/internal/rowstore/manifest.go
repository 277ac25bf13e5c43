package rowstore

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble's manifest lists the first and the last key of each table (SST file) that the store has had. So a key that was
// erased from the store may remain in the manifest, until Pebble starts a new manifest. Pebble (2.1.7) has no call for that.
// It starts a new manifest by itself when two conditions are met: the manifest has reached maxManifestBytes, and the number
// of changes recorded in it exceeds the number of tables.
//
// So renewManifest makes dummy changes until both conditions are met. It flushes a table with deletions of filler keys,
// which are long keys that belong to no row. Then it excises the filler keys one by one, which means that it cuts them out
// of the table without rewriting the file.
const (
	maxManifestBytes = 1 << 20 // kept small, because each checkpoint copies the manifest
	fillerKind       = math.MaxUint8 - 1
	fillerKeys       = 64 // in each flushed table
)

func isManifest(name string) bool { return strings.HasPrefix(name, "MANIFEST-") }

// renewManifest replaces the manifest by one that names only the current tables. Pebble always keeps the previous manifest
// as well, so renewManifest makes it start a new manifest twice.
func (d *DB) renewManifest(ctx context.Context) error {
	old := d.files(isManifest)
	all := maps.Clone(old)
	renewed := func() bool {
		maps.Copy(all, d.files(isManifest))
		return len(all) >= len(old)+2
	}
	// Each excision counts as two changes, and writes two keys to the manifest. With keys of this size, both of Pebble's
	// conditions are met at about the same time.
	tables := len(d.tables())
	keyBytes := maxManifestBytes / max(tables, fillerKeys)
	filler := func(i int) []byte {
		return binary.BigEndian.AppendUint16(append([]byte{fillerKind}, make([]byte, keyBytes)...), uint16(i))
	}
	const extraRounds = 16
	for rounds := 2*tables/fillerKeys + extraRounds; !renewed(); rounds-- {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case rounds == 0:
			return errors.New("the store has not replaced its manifest")
		case d.Cramped():
			return errScrubSpace
		}
		for i := range fillerKeys {
			d.must("delete a row", d.pebble.Delete(filler(i), pebble.NoSync))
		}
		d.flush()
		for i := 1; i < fillerKeys && !renewed() && ctx.Err() == nil; i++ {
			d.cutFiller(filler(i))
		}
		d.cutFiller([]byte{fillerKind + 1})
	}
	return d.await(ctx, "an outdated manifest is still in use", func() bool {
		return len(d.files(func(name string) bool { return old[name] })) == 0
	})
}

// cutFiller excises the filler keys that sort before the key `end`. Commits are blocked meanwhile, so cutFiller then lets
// them run by sleeping for as long as the excision took.
func (d *DB) cutFiller(end []byte) {
	start := time.Now()
	func() {
		defer d.lockWrites()()
		(&round{DB: d}).excise([]byte{fillerKind}, end)
	}()
	d.sleep(time.Since(start))
}
