package backupfile

import (
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"
	"golang.org/x/sys/unix"
)

// spool keeps a stream while it is read, so that it can be read again. Its file has no name, and is encrypted to a key that only
// this process has. So even the free blocks of the disk keep nothing readable, however the process ends.
type spool struct {
	source  io.ReadCloser
	dir     string
	file    *os.File
	key     *age.X25519Identity
	keeping io.WriteCloser // nil after the first Seek
	again   io.Reader

	besideData bool
	kept       uint64 // bytes
}

func newSpool(source io.ReadCloser, dir string) (_ *spool, err error) {
	s := &spool{source: source, dir: dir}
	if s.key, err = age.GenerateX25519Identity(); err != nil {
		return nil, err
	}
	if s.file, err = os.CreateTemp(dir, "syllecta-restore-*"); err != nil {
		return nil, s.failed(err)
	}
	if err = os.Remove(s.file.Name()); err == nil {
		s.keeping, err = age.Encrypt(s.file, s.key.Recipient())
	}
	if err != nil {
		return nil, s.failed(errors.Join(err, s.file.Close()))
	}
	return s, nil
}

func (s *spool) failed(err error) error {
	return fmt.Errorf("a stream is kept in %s until it is verified, which failed; name another directory with TMPDIR: %w", s.dir, err)
}

func (s *spool) Read(p []byte) (int, error) {
	if s.keeping == nil {
		return s.again.Read(p)
	}
	n, err := s.source.Read(p)
	var disk unix.Statfs_t
	if s.kept += uint64(n); s.besideData && unix.Statfs(s.dir, &disk) == nil && uint64(disk.Bavail)*uint64(disk.Bsize) < 2*s.kept {
		return 0, s.failed(errors.New("the node needs twice the backup's size free beside it"))
	}
	if _, err := s.keeping.Write(p[:n]); err != nil {
		return 0, s.failed(err)
	}
	return n, err
}

// Seek goes back to the start, whatever its arguments are. The stream must have been read to its end.
func (s *spool) Seek(int64, int) (_ int64, err error) {
	if s.keeping != nil {
		if err := s.keeping.Close(); err != nil {
			return 0, s.failed(err)
		}
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return 0, s.failed(err)
	}
	again, err := age.Decrypt(s.file, s.key)
	if err != nil {
		return 0, s.failed(err)
	}
	s.keeping, s.again = nil, again
	return 0, nil
}

func (s *spool) Close() error { return errors.Join(s.source.Close(), s.file.Close()) }
