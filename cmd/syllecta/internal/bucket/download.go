package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

var errReplaced = errors.New("the object was replaced while it was read")

// Open returns the content of an object, and its size. The error is fs.ErrNotExist if the object or the bucket is missing. The
// reader seeks only to its start, and then gets the object again.
func (b *Bucket) Open(ctx context.Context, name string) (io.ReadSeekCloser, int64, error) {
	d := &download{from: b, key: b.at.key(name), ctx: ctx}
	if err := d.begin(); err != nil {
		return nil, 0, err
	}
	return d, d.first.Size, nil
}

// download is the body of an object. It may take any time. If a connection breaks or stalls, another one gets the rest.
type download struct {
	from   *Bucket
	key    string
	ctx    context.Context
	first  *minio.ObjectInfo
	offset int64

	request context.Context // of body
	cancel  context.CancelCauseFunc
	body    io.ReadCloser // nil after a Seek or an error
}

// await runs a step of the current request, and ends that request if the step fails.
func (d *download) await(step func(context.Context) error) error {
	cancel, patience := d.cancel, d.from.patience
	defer time.AfterFunc(patience, func() { cancel(silence(patience)) }).Stop()
	err := d.from.call(d.request, step)
	if err != nil && err != io.EOF {
		_ = d.Close() // err says more
	}
	return err
}

func (d *download) begin() error {
	d.request, d.cancel = context.WithCancelCause(d.ctx)
	return d.await(func(ctx context.Context) error {
		var options minio.GetObjectOptions
		if d.offset > 0 {
			_ = options.SetRange(d.offset, 0) // up to the end, which is valid for every positive offset
		}
		body, info, header, err := d.from.client.Load().GetObject(ctx, d.from.at.Bucket, d.key, options)
		if err != nil {
			return err
		}
		if d.first, d.body = cmp.Or(d.first, &info), body; d.first.ETag != info.ETag {
			return errReplaced
		}
		if header.Get("Content-Range") == "" { // a proxy may ignore the range
			_, err = io.CopyN(io.Discard, body, d.offset)
		}
		return err
	})
}

func (d *download) Read(p []byte) (n int, err error) {
	err = d.from.repeat(d.ctx, func(error) {}, func() error {
		if d.body == nil {
			if err := d.begin(); err != nil {
				return err
			}
		}
		err := d.await(func(context.Context) (err error) {
			n, err = d.body.Read(p)
			return err
		})
		if d.offset += int64(n); n > 0 && err != io.EOF {
			return nil // after an error, the next Read resumes
		}
		return err
	})
	if errors.Is(err, io.ErrUnexpectedEOF) { // readers of backups would blame the backup
		err = errors.New("the connection to the store ended before the object did")
	}
	return n, err
}

func (d *download) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart {
		return 0, fmt.Errorf("an object can only be read again from its start: %w", errors.ErrUnsupported)
	}
	d.offset = 0
	return 0, d.Close()
}

func (d *download) Close() (err error) {
	defer d.cancel(nil)
	if d.body != nil {
		err, d.body = d.body.Close(), nil
	}
	return err
}
