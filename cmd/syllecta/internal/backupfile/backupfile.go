// Package backupfile opens backups for all commands: from a file, a node's directory, a bucket or a stream. It undoes any
// compression and encryption. It also encrypts backups for recipients, which are public keys of the encryption tool age.
//
// It recognises each format by the content, never by a file name. Its memory use does not grow with the size of a backup.
package backupfile

import (
	"context"
	"errors"
	"io"

	"filippo.io/age"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
)

// StandardInput is the name that stands for Options.Stdin.
const StandardInput = "-"

// Options say how a backup is opened.
type Options struct {
	Stdin io.Reader
	// Identities returns the keys that may decrypt the backup. It is called only for an encrypted backup, and may be nil.
	Identities func() ([]age.Identity, error)
	// SpoolDir must be set to read a stream more than once. A temporary copy of the stream is kept in that directory.
	SpoolDir string
	// SpoolBesideData says that a node keeps its data in SpoolDir, so the stream must not fill that disk.
	SpoolBesideData bool
	// Store says how to reach the bucket if the name begins with s3://.
	Store bucket.Options
}

// File is the plain content of a backup.
type File struct {
	// Name is the name that was passed to Open. If that names a prefix in a bucket, Name is the URL of the newest backup
	// there.
	Name string
	// Layers are the forms in which the content is packed, the outermost first: Armor, Age, Gzip or Zstd.
	Layers []string

	ctx        context.Context
	source     io.ReadCloser
	sourceSize int64
	identities func() ([]age.Identity, error)
	content    *unpacked // nil after a Seek to the start, until the next Read
	read       int64     // the bytes of plain content that were read since the start
	size       int64     // 0 until the content was read to its end
}

// Open opens a backup, or a snapshot from a data directory. Reading fails after ctx has ended. The caller closes the file.
func Open(ctx context.Context, name string, o Options) (*File, error) {
	name, err := resolve(ctx, name, o.Store)
	if err != nil {
		return nil, err
	}
	source, size, err := openSource(ctx, name, o)
	if err != nil {
		return nil, err
	}

	if _, seeks := source.(io.Seeker); !seeks && o.SpoolDir != "" {
		spooled, err := newSpool(source, o.SpoolDir)
		if err != nil {
			return nil, errors.Join(err, source.Close())
		}
		source = spooled
		spooled.besideData = o.SpoolBesideData
	}

	f := &File{Name: name, ctx: ctx, source: source, sourceSize: size, identities: o.Identities}
	if f.content, err = unpack(source, o.Identities); err != nil {
		return nil, errors.Join(err, source.Close())
	}
	f.Layers = f.content.layers
	return f, nil
}

// Size returns the size of the plain content, or 0 if that is not known before it is read.
func (f *File) Size() int64 {
	if f.size == 0 && len(f.Layers) == 0 {
		return f.sourceSize
	}
	return f.size
}

func (f *File) Read(p []byte) (n int, err error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	if f.content == nil {
		if f.content, err = unpack(f.source, f.identities); err != nil {
			return 0, err
		}
	}
	n, err = f.content.Read(p)
	f.read += int64(n)
	if err == io.EOF {
		f.size = f.read
	}
	return n, err
}

// Seek supports only the two calls that an upload needs, both with offset 0: io.SeekEnd returns the size, and io.SeekStart
// rewinds. Both calls work only after the file has been read to its end at least once.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	source, seeks := f.source.(io.Seeker)
	switch {
	case !seeks || offset != 0 || whence == io.SeekCurrent || f.size == 0:
		return 0, errors.New("the backup cannot be read again")
	case whence == io.SeekEnd:
		return f.size, nil
	}
	f.content.close()
	f.content = nil
	f.read = 0
	return source.Seek(0, io.SeekStart)
}

// Close closes the source, and releases the temporary copy of a stream if there is one.
func (f *File) Close() error {
	f.content.close()
	return f.source.Close()
}
