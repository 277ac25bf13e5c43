package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// PartBytes is the minimum size of a part in a multipart upload. An upload holds one part in memory.
	PartBytes = 16 << 20
	// maxParts is S3's limit for one object.
	maxParts = 10_000
	// abortGrace is how long the abort of an upload may go on after the upload's context has ended. It is short, because a node
	// that shuts down waits for the abort.
	abortGrace = time.Second
)

var putOptions = minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true}

// Put calls the function `write`, and stores its output as an object. The object appears only after `write` has returned
// nil. After an error, Put aborts the upload, even if ctx has ended.
//
// Put does not let minio's Client.PutObject run the upload. That method would send its abort request with the context that
// has already ended, so the uploaded parts would stay in the store.
func (b *Bucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	u := &upload{Bucket: b, ctx: ctx, key: b.at.key(name), size: b.partBytes, waiting: func(error) {}}
	err := write(u)
	if err == nil {
		err = u.finish()
	}
	if err != nil {
		return fmt.Errorf("upload to %s: %w", b, errors.Join(err, u.abort()))
	}
	return nil
}

// upload is the writer that Put provides. It sends each part when the part is full. An object that fits into one part takes
// a single request.
type upload struct {
	*Bucket
	ctx  context.Context
	key  string
	id   string // of the multipart upload, once it has begun
	part []byte
	sent []minio.CompletePart
	err  error

	size    int // of each part but the last; some stores refuse parts of different sizes
	waiting func(error)
}

// Expect implements cluster.BackupUpload. It chooses the size of the parts so that an object of the expected size needs at
// most 4/5 of maxParts. The rest is a margin, because the parameter `bytes` is only an estimate.
func (u *upload) Expect(bytes int64, waiting func(error)) (memoryBytes int64) {
	const plannedParts = maxParts * 4 / 5
	u.size = max(u.partBytes, int(bytes/plannedParts)) << u.overflows.Load()
	u.waiting = waiting
	return int64(u.size)
}

// send sends a request, with a timeout in proportion to the size of the parts. It retries only after a multipart upload has
// begun, because only then would a failure lose progress.
func (u *upload) send(request func(context.Context, *minio.Core) error) error {
	step := func() error {
		scale := (u.size-1)/u.partBytes + 1 // size / partBytes, rounded up
		return u.request(u.ctx, u.partTimeout*time.Duration(scale), func(ctx context.Context) error {
			return request(ctx, u.client.Load())
		})
	}
	if u.id == "" {
		return step()
	}
	return u.repeat(u.ctx, u.waiting, step)
}

func (u *upload) Write(p []byte) (n int, err error) {
	if u.part == nil {
		u.part = make([]byte, 0, u.size)
	}
	for n < len(p) && u.err == nil {
		if len(u.part) == cap(u.part) {
			u.err = u.sendPart()
			continue
		}
		taken := min(len(p)-n, cap(u.part)-len(u.part))
		u.part = append(u.part, p[n:n+taken]...)
		n += taken
	}
	return n, u.err
}

// checksums returns the checksums of the current part, with which the store detects damage in transit. Both are needed: the
// request's signature includes the SHA-256 checksum, and S3 Object Lock requires the MD5 checksum.
func (u *upload) checksums() (md5Base64, sha256Hex string) {
	m := md5.Sum(u.part)
	s := sha256.Sum256(u.part)
	return base64.StdEncoding.EncodeToString(m[:]), hex.EncodeToString(s[:])
}

func (u *upload) sendPart() error {
	if len(u.sent) == maxParts {
		u.overflows.Add(1)
		return fmt.Errorf("the object needs more than %d parts of %d MiB; the next upload will use larger parts", maxParts, u.size>>20)
	}

	if u.id == "" {
		err := u.send(func(ctx context.Context, client *minio.Core) (err error) {
			u.id, err = client.NewMultipartUpload(ctx, u.at.Bucket, u.key, putOptions)
			return err
		})
		if err != nil {
			return err
		}
	}

	return u.send(func(ctx context.Context, client *minio.Core) error {
		// Turn off chunked signatures, which some stores do not support.
		options := minio.PutObjectPartOptions{DisableContentSha256: true}
		options.Md5Base64, options.Sha256Hex = u.checksums()
		number := len(u.sent) + 1
		part, err := client.PutObjectPart(ctx, u.at.Bucket, u.key, u.id, number, bytes.NewReader(u.part), int64(len(u.part)), options)
		if err != nil {
			return err
		}
		u.sent = append(u.sent, minio.CompletePart{PartNumber: number, ETag: part.ETag})
		u.part = u.part[:0]
		return nil
	})
}

func (u *upload) finish() error {
	if u.err != nil {
		return u.err
	}
	if u.id == "" {
		return u.send(func(ctx context.Context, client *minio.Core) error {
			md5Base64, sha256Hex := u.checksums()
			content := bytes.NewReader(u.part)
			_, err := client.PutObject(ctx, u.at.Bucket, u.key, content, content.Size(), md5Base64, sha256Hex, putOptions)
			return err
		})
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	return u.send(func(ctx context.Context, client *minio.Core) error {
		_, err := client.CompleteMultipartUpload(ctx, u.at.Bucket, u.key, u.id, u.sent, minio.PutObjectOptions{})
		return err
	})
}

func (u *upload) abort() error {
	if u.id == "" {
		return nil
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(u.ctx))
	defer cancel()
	stop := context.AfterFunc(u.ctx, func() { time.AfterFunc(u.grace, cancel) })
	defer stop()
	err := u.request(ctx, u.timeout, func(ctx context.Context) error {
		return u.client.Load().AbortMultipartUpload(ctx, u.at.Bucket, u.key, u.id)
	})
	if err != nil {
		return fmt.Errorf("the uploaded parts remain until a lifecycle rule removes them: %w", err)
	}
	return nil
}
