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

var errReplaced = errors.New("the object was replaced during the download")

// Open returns the content of an object, and its size. If the object or the bucket is missing, Open fails with
// fs.ErrNotExist. The reader can seek only to its start, and then downloads the object again.
func (b *Bucket) Open(ctx context.Context, name string) (io.ReadSeekCloser, int64, error) {
	d := &download{from: b, key: b.at.key(name), ctx: ctx}
	if err := d.begin(); err != nil {
		return nil, 0, err
	}
	return d, d.first.Size, nil
}

// download reads an object, with no limit on the total time. If a connection breaks or stalls, a new request fetches the rest.
// It is not safe for concurrent use.
type download struct {
	from   *Bucket
	key    string
	ctx    context.Context
	first  *minio.ObjectInfo // from the first response; later responses must have the same ETag
	offset int64             // the bytes that Read has returned since the start of the object

	request context.Context // the context of the request whose response body is being read
	cancel  context.CancelCauseFunc
	body    io.ReadCloser // nil after a Seek or an error
}

// await runs one step of the current request, with the bucket's timeout. It ends that request if the step fails.
func (d *download) await(step func(context.Context) error) error {
	cancel := d.cancel
	timeout := d.from.timeout
	timer := time.AfterFunc(timeout, func() { cancel(timeoutError(timeout)) })
	defer timer.Stop()
	err := d.from.call(d.request, step)
	if err != nil && err != io.EOF {
		_ = d.Close() // The step's error is the one to report.
	}
	return err
}

// begin sends a request for the part of the object that starts at d.offset.
func (d *download) begin() error {
	d.request, d.cancel = context.WithCancelCause(d.ctx)
	return d.await(func(ctx context.Context) error {
		var options minio.GetObjectOptions
		if d.offset > 0 {
			_ = options.SetRange(d.offset, 0) // This range extends to the end of the object, and is valid for every positive offset.
		}
		body, info, header, err := d.from.client.Load().GetObject(ctx, d.from.at.Bucket, d.key, options)
		if err != nil {
			return err
		}

		d.first = cmp.Or(d.first, &info)
		d.body = body
		if d.first.ETag != info.ETag {
			return errReplaced
		}
		// A proxy may ignore the range and send the whole object. In that case, skip the bytes that were already read.
		if header.Get("Content-Range") == "" {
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
		d.offset += int64(n)
		if n > 0 && err != io.EOF {
			return nil // Return the bytes. If there was an error, the next Read resumes the download.
		}
		return err
	})
	// Replace this error, because callers would take it for a truncated backup.
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the connection to the S3 endpoint closed before the download was complete")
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
		err = d.body.Close()
		d.body = nil
	}
	return err
}
