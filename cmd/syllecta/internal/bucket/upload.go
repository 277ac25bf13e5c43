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
	// PartBytes is the least size of a part. An upload holds one part in memory. maxParts is the limit of S3.
	PartBytes = 16 << 20
	maxParts  = 10_000
	// abortGrace is how long an abort goes on after its context has ended. It is short, because a node that shuts down waits for it.
	abortGrace = time.Second
)

var putOptions = minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true}

// Put stores what write writes as an object. The object appears only after write has returned nil. After an error, Put aborts the
// upload, also if ctx has ended.
//
// The library's own PutObject does not suit: it aborts with the context that has ended, which leaves the parts in the store.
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

// upload sends each part when it is full. An object of one part takes a single request.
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

// Expect implements cluster.BackupUpload. It plans for four fifths of the parts, because bytes is an estimate.
func (u *upload) Expect(bytes int64, waiting func(error)) (memoryBytes int64) {
	u.size, u.waiting = max(u.partBytes, int(bytes/(maxParts*4/5)))<<u.overflows.Load(), waiting
	return int64(u.size)
}

// send gives a request time in proportion to the parts. It repeats the request only if there is an upload to lose.
func (u *upload) send(request func(context.Context, *minio.Core) error) error {
	step := func() error {
		return u.request(u.ctx, u.partPatience*time.Duration((u.size-1)/u.partBytes+1), func(ctx context.Context) error {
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

// checksums let the store refuse a part that was damaged on its way. The signature covers SHA-256, and object locks demand MD5.
func (u *upload) checksums() (md5Base64, sha256Hex string) {
	m, s := md5.Sum(u.part), sha256.Sum256(u.part)
	return base64.StdEncoding.EncodeToString(m[:]), hex.EncodeToString(s[:])
}

func (u *upload) sendPart() error {
	if len(u.sent) == maxParts {
		u.overflows.Add(1)
		return fmt.Errorf("the object needs more than %d parts of %d MiB; the next upload takes larger parts", maxParts, u.size>>20)
	}
	if u.id == "" {
		if err := u.send(func(ctx context.Context, client *minio.Core) (err error) {
			u.id, err = client.NewMultipartUpload(ctx, u.at.Bucket, u.key, putOptions)
			return err
		}); err != nil {
			return err
		}
	}
	return u.send(func(ctx context.Context, client *minio.Core) error {
		options := minio.PutObjectPartOptions{DisableContentSha256: true} // no signature in chunks, which some stores lack
		options.Md5Base64, options.Sha256Hex = u.checksums()
		number := len(u.sent) + 1
		part, err := client.PutObjectPart(ctx, u.at.Bucket, u.key, u.id, number, bytes.NewReader(u.part), int64(len(u.part)), options)
		if err != nil {
			return err
		}
		u.sent, u.part = append(u.sent, minio.CompletePart{PartNumber: number, ETag: part.ETag}), u.part[:0]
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
			_, err := client.PutObject(ctx, u.at.Bucket, u.key, bytes.NewReader(u.part), int64(len(u.part)), md5Base64, sha256Hex, putOptions)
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
	defer context.AfterFunc(u.ctx, func() { time.AfterFunc(u.grace, cancel) })()
	err := u.request(ctx, u.patience, func(ctx context.Context) error {
		return u.client.Load().AbortMultipartUpload(ctx, u.at.Bucket, u.key, u.id)
	})
	if err != nil {
		return fmt.Errorf("its parts stay until a lifecycle rule removes them: %w", err)
	}
	return nil
}
