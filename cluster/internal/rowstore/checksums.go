package rowstore

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
)

// Checksum describes the bytes that Pebble has written to a file. It is computed from the bytes in memory, so damage on the
// disk cannot become part of it.
type Checksum struct {
	Size int64
	CRC  uint32 // CRC-32C
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// inventory is a file system that tracks which files the store's directory must contain, and their checksums.
//
// mu guards the fields below it, and the Checksum of each knownFile. It is never held during a file operation. The map `removed`
// is empty while the counter `keepers` is 0.
type inventory struct {
	vfs.FS
	dir string

	mu      sync.Mutex
	files   map[string]*knownFile // by name
	keepers int                   // the calls of KeepChecksums that are not released yet
	removed map[string]*knownFile // the files that were removed while keepers was above 0, by name
}

// knownFile is one file of an inventory.
type knownFile struct {
	Checksum
	// inherited is true if the file comes from the checkpoint that the store was opened from. The field CRC is then not set:
	// the file's CRC is only in that checkpoint's listing.
	inherited bool
}

// newInventory returns an inventory with the tables that dir already contains. Pebble replaces all other files when it opens
// the store.
func newInventory(disk vfs.FS, dir string) (*inventory, error) {
	v := &inventory{FS: disk, dir: filepath.Clean(dir), files: make(map[string]*knownFile), removed: make(map[string]*knownFile)}
	names, err := disk.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		if !Immutable(name) {
			continue
		}
		info, err := disk.Stat(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		v.files[name] = &knownFile{Checksum{Size: info.Size()}, true}
	}
	return v, nil
}

// Create implements vfs.FS.
func (v *inventory) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	v.forget(path)
	created, err := v.FS.Create(path, category)
	if err != nil {
		return nil, err
	}
	known := new(knownFile)
	v.note(path, known)
	return &summedFile{created, v, known}, nil
}

// Rename implements vfs.FS.
func (v *inventory) Rename(from, to string) error {
	known := v.forget(from)
	err := v.FS.Rename(from, to)
	if err == nil && known != nil {
		v.note(to, known)
	}
	return err
}

// Remove implements vfs.FS.
func (v *inventory) Remove(path string) error {
	v.forget(path) // first, so that a concurrent check does not report the file as missing
	return v.FS.Remove(path)
}

// Unwrap implements vfs.FS.
func (v *inventory) Unwrap() vfs.FS { return v.FS }

func (v *inventory) note(path string, known *knownFile) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if filepath.Dir(path) == v.dir {
		v.files[filepath.Base(path)] = known
	}
}

func (v *inventory) forget(path string) *knownFile {
	v.mu.Lock()
	defer v.mu.Unlock()
	name := filepath.Base(path)
	known := v.files[name]
	if known == nil || filepath.Dir(path) != v.dir {
		return nil
	}
	delete(v.files, name)
	if v.keepers > 0 {
		v.removed[name] = known
	}
	return known
}

// check calls verify for each file, and returns the first error about a file that Pebble has not removed meanwhile.
func (v *inventory) check(verify func(path string, written Checksum) error) error {
	v.mu.Lock()
	files := maps.Clone(v.files)
	v.mu.Unlock()
	for name, known := range files {
		v.mu.Lock()
		written := known.Checksum
		v.mu.Unlock()
		if err := verify(filepath.Join(v.dir, name), written); err != nil && v.has(name, known) {
			return err
		}
	}
	return nil
}

func (v *inventory) has(name string, known *knownFile) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.files[name] == known
}

// verifySize returns an error if a file is missing, or shorter than what was written. It accepts a longer file, because
// Pebble may still be writing it.
func (v *inventory) verifySize(path string, written Checksum) error {
	info, err := v.Stat(path)
	truncated := err == nil && info.Size() < written.Size
	if truncated || errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s was deleted or truncated while the node was running", path)
	}
	return nil // any other disk error is reported when the file is read
}

// verifyMetadata is like verifySize, but also verifies the checksum of each file that is not a table. Pebble copies these
// files into a checkpoint, and would not notice most damage to them.
func (v *inventory) verifyMetadata(path string, written Checksum) error {
	if err := v.verifySize(path, written); err != nil || Immutable(path) {
		return err
	}
	f, err := v.Open(path)
	if err != nil {
		return nil // Pebble's own copying will fail for the same reason, such as a lack of descriptors
	}
	defer f.Close()
	crc := crc32.New(castagnoli)
	if _, err := io.CopyN(crc, f, written.Size); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if crc.Sum32() != written.CRC {
		return fmt.Errorf("%s is damaged: its checksum does not match the data that was written", path)
	}
	return nil
}

// summedFile is a file that updates its checksum with each write.
type summedFile struct {
	vfs.File
	inventory *inventory
	known     *knownFile
}

// Write implements vfs.File.
func (f *summedFile) Write(p []byte) (int, error) {
	before := f.known.Checksum // only this goroutine changes it
	crc := crc32.Update(before.CRC, castagnoli, p)
	n, err := f.File.Write(p) // a vfs.File may change p
	if n < len(p) {
		crc = crc32.Update(before.CRC, castagnoli, p[:n])
	}
	f.inventory.mu.Lock()
	defer f.inventory.mu.Unlock()
	f.known.Checksum = Checksum{before.Size + int64(n), crc}
	return n, err
}

// KeepChecksums makes [DB.Checksum] keep returning the checksums of tables that compactions remove, until release is called.
// Calling release more than once is safe.
func (d *DB) KeepChecksums() (release func()) {
	v := d.inventory
	v.mu.Lock()
	defer v.mu.Unlock()
	v.keepers++
	return sync.OnceFunc(func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.keepers--
		if v.keepers == 0 {
			clear(v.removed)
		}
	})
}

// Checksum returns the checksum of a table that this store has written.
func (d *DB) Checksum(name string) (_ Checksum, ok bool) {
	v := d.inventory
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, known := range []*knownFile{v.files[name], v.removed[name]} {
		if known != nil && !known.inherited && Immutable(name) {
			return known.Checksum, true
		}
	}
	return Checksum{}, false
}

// CheckFiles makes the store fail if one of its files was deleted or cut short. Without this check, Pebble would not notice,
// and would go on with the files that it has open.
func (d *DB) CheckFiles() {
	defer store.Catch(new(error)) // the method fail has already reported the failure
	d.enter(d.life)
	defer d.leave()
	d.must("check the files of results and events", d.inventory.check(d.inventory.verifySize))
}
