package backupfile

import (
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"

	"github.com/syllecta/syllecta/internal/diskspace"
)

// spool copies a stream into a temporary file while the stream is read, so that it can be read again. The file is unlinked,
// and is encrypted to a key that only this process has. So nothing readable stays on the disk, not even in free blocks,
// however the process ends.
type spool struct {
	source   io.ReadCloser
	dir      string
	file     *os.File
	key      *age.HybridIdentity
	writer   io.WriteCloser // encrypts into file; nil after the first Seek
	rereader io.Reader      // decrypts file; nil before the first Seek

	// besideData is set if a node keeps its data in dir, so that the spool must not fill that disk.
	besideData bool
	kept       uint64 // the bytes read from source
}

func newSpool(source io.ReadCloser, dir string) (_ *spool, err error) {
	s := &spool{source: source, dir: dir}
	if s.key, err = age.GenerateHybridIdentity(); err != nil {
		return nil, err
	}
	if s.file, err = os.CreateTemp(dir, "syllecta-restore-*"); err != nil {
		return nil, s.failed(err)
	}
	if err = os.Remove(s.file.Name()); err == nil {
		s.writer, err = age.Encrypt(s.file, s.key.Recipient())
	}
	if err != nil {
		return nil, s.failed(errors.Join(err, s.file.Close()))
	}
	return s, nil
}

func (s *spool) failed(err error) error {
	return fmt.Errorf("cannot buffer the stream in %s for verification; set TMPDIR to another directory: %w", s.dir, err)
}

func (s *spool) Read(p []byte) (int, error) {
	if s.writer == nil {
		return s.rereader.Read(p)
	}

	n, err := s.source.Read(p)
	s.kept += uint64(n)
	if s.besideData && s.leavesTooLittleSpace() {
		return 0, s.failed(errors.New("the node on this disk needs free space of twice the backup's size"))
	}
	if _, err := s.writer.Write(p[:n]); err != nil {
		return 0, s.failed(err)
	}
	return n, err
}

// leavesTooLittleSpace reports whether the disk has less free space than twice the bytes read so far. It returns false if the
// free space is unknown.
func (s *spool) leavesTooLittleSpace() bool {
	free, _, err := diskspace.Of(s.dir)
	if err != nil {
		return false
	}
	return uint64(free) < 2*s.kept
}

// Seek goes back to the start, whatever its arguments are. The stream must have been read to its end.
func (s *spool) Seek(int64, int) (_ int64, err error) {
	if s.writer != nil {
		if err := s.writer.Close(); err != nil {
			return 0, s.failed(err)
		}
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return 0, s.failed(err)
	}
	rereader, err := age.Decrypt(s.file, s.key)
	if err != nil {
		return 0, s.failed(err)
	}
	s.writer = nil
	s.rereader = rereader
	return 0, nil
}

func (s *spool) Close() error { return errors.Join(s.source.Close(), s.file.Close()) }
