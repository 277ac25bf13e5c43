package snapstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/snapshot"
)

// file describes a file of a checkpoint, which is a snapshot that includes the files of the storage engine Pebble. The
// checksum is needed because Pebble would not notice most damage to its MANIFEST file, and would silently lose records.
type file struct {
	Name string
	Size int64
	CRC  uint32 // CRC-32C
}

// listing is the files of a checkpoint, ordered by name.
type listing []file

// maxFiles limits the number of files in a listing. That many of Pebble's tables, at a few megabytes each, would fill
// terabytes.
const maxFiles = 1 << 20

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	fileName   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
)

func readListing(r *snapshot.Reader) (l listing, err error) {
	for {
		b, err := r.Record()
		if errors.Is(err, io.EOF) && len(l) > 0 {
			return l, nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		var f file
		if json.Unmarshal(b, &f) != nil || !l.accepts(f) {
			return nil, fmt.Errorf("%w: entry %d in the list of its files", snapshot.ErrCorrupt, len(l)+1)
		}
		l = append(l, f)
	}
}

// accepts reports whether f is valid as the next file of the listing.
func (l listing) accepts(f file) bool {
	if !fileName.MatchString(f.Name) || f.Size < 0 || len(l) == maxFiles {
		return false
	}
	return len(l) == 0 || l[len(l)-1].Name < f.Name
}
func (l listing) bytes() (sum int64) {
	for _, f := range l {
		sum += f.Size
	}
	return sum
}

// check verifies the sizes of the listed files in dir, and the checksums of all files except tables. The blocks of a table
// have checksums of their own.
func (l listing) check(dir string) error {
	for _, f := range l {
		info, err := os.Stat(filepath.Join(dir, f.Name))
		if err != nil {
			return err
		}
		if info.Size() != f.Size {
			return fmt.Errorf("%w: %s has %d bytes instead of %d", snapshot.ErrCorrupt, f.Name, info.Size(), f.Size)
		}
		if !rowstore.Immutable(f.Name) {
			if err := f.copyFrom(dir, io.Discard); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyFrom copies the file out of a directory, and verifies it.
func (f file) copyFrom(dir string, dst io.Writer) error {
	src, err := os.Open(filepath.Join(dir, f.Name))
	if err != nil {
		return err
	}
	defer src.Close()
	return copyBlocks(dst, f.verified(src))
}

// create writes the file into a directory.
func (f file) create(dir string, fill func(*os.File) error) error {
	dst, err := os.OpenFile(filepath.Join(dir, f.Name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(fill(dst), dst.Close())
}

// copyBlocks is like io.Copy, but uses a larger buffer to make fewer system calls.
func copyBlocks(dst io.Writer, src io.Reader) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{dst}, struct{ io.Reader }{src}, make([]byte, 128<<10))
	return err
}

// verified returns a reader of the next f.Size bytes of src. Its last Read returns data only if the checksum matches.
func (f file) verified(src io.Reader) io.Reader { return &fileReader{file: f, src: src, left: f.Size} }

type fileReader struct {
	file
	src  io.Reader
	left int64
	crc  uint32
}

func (r *fileReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.src.Read(p[:min(int64(len(p)), r.left)])
	r.crc = crc32.Update(r.crc, castagnoli, p[:n])
	r.left -= int64(n)
	switch {
	case r.left == 0 && r.crc != r.CRC:
		r.left = int64(n) // so that the next Read does not report a clean end
		return 0, fmt.Errorf("%w: wrong checksum of %s", snapshot.ErrCorrupt, r.Name)
	case r.left > 0 && errors.Is(err, io.EOF):
		return n, fmt.Errorf("%w: %s is %d bytes too short", snapshot.ErrTruncated, r.Name, r.left)
	}
	return n, err
}
