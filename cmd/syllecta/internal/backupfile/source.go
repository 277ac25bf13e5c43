package backupfile

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
)

var (
	// ErrNotFound is the error for a backup that does not exist.
	ErrNotFound = errors.New("it does not exist")
	// ErrNotAFile is the error for a path that cannot hold a backup, such as a device.
	ErrNotAFile = errors.New("it is not a regular file or a pipe")
)

// openSource opens a backup as it is stored, without unpacking it. The size is 0 if it is unknown. If the returned reader is
// an io.Seeker, it can be read again from its start. Any other reader can be read again only through a [spool], which copies
// it into a temporary file.
func openSource(ctx context.Context, name string, o Options) (_ io.ReadCloser, size int64, err error) {
	switch {
	case bucket.IsURL(name):
		return openObject(ctx, name, o.Store)
	case name == StandardInput:
		return openStandardInput(ctx, o.Stdin)
	default:
		return openPath(ctx, name)
	}
}

func openStandardInput(ctx context.Context, in io.Reader) (io.ReadCloser, int64, error) {
	if f, ok := in.(*os.File); ok {
		info, err := f.Stat()
		at, seekErr := f.Seek(0, io.SeekCurrent)
		atStart := seekErr == nil && at == 0
		if err == nil && atStart && info.Mode().IsRegular() {
			return f, info.Size(), nil
		}
	}
	return stream(ctx, func() (io.ReadCloser, error) { return io.NopCloser(in), nil }), 0, nil
}

// openPath opens a file or a pipe. If path is a directory in which a node keeps a snapshot, openPath opens that snapshot.
func openPath(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	checkpoint, err := cluster.ExportCheckpoint(ctx, path)
	if err != nil {
		return nil, 0, err
	}
	if checkpoint != nil {
		return checkpoint, 0, nil
	}

	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		path = filepath.Join(path, "state.bin")
		info, err = os.Stat(path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, 0, errors.Join(ErrNotFound, err)
	case err != nil:
		return nil, 0, err
	case info.Mode()&fs.ModeNamedPipe != 0:
		return stream(ctx, func() (io.ReadCloser, error) { return os.Open(path) }), 0, nil
	case !info.Mode().IsRegular():
		return nil, 0, ErrNotAFile
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	return f, info.Size(), nil
}

// stream returns a reader that fails as soon as ctx ends. Opening or reading a pipe cannot be interrupted, so a goroutine
// does both. After the reader is closed, that goroutine ends when its pending call returns.
func stream(ctx context.Context, open func() (io.ReadCloser, error)) io.ReadCloser {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		defer stop()
		in, err := open()
		if err == nil {
			defer in.Close()
			_, err = io.Copy(w, in)
		}
		w.CloseWithError(err)
	}()
	return r
}
