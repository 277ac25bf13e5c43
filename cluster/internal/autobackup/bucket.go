package autobackup

import (
	"context"
	"errors"
	"io"
)

// BackupBucket stores backups on another machine. Each method has a deadline of its own, and returns soon after ctx ends.
type BackupBucket interface {
	// String returns the URL of the bucket.
	String() string
	// List returns the size of each object, by name.
	List(ctx context.Context) (map[string]int64, error)
	// Put stores the output of write as an object. If write fails, Put creates no object.
	Put(ctx context.Context, name string, write func(io.Writer) error) error
	Delete(ctx context.Context, name string) error
}

// BackupUpload may be implemented by the writer that BackupBucket.Put provides.
type BackupUpload interface {
	// Expect gets the estimated size before the first write, and returns the memory that the upload will take. The upload calls waiting
	// with each error after which it tries again, and with nil when it goes on.
	Expect(bytes int64, waiting func(error)) (memoryBytes int64)
}

// bucket keeps scheduled backups in Config.Bucket.
type bucket struct {
	BackupBucket
	cfg Config
}

func (b *bucket) list(ctx context.Context, _ string) ([]StoredBackup, error) {
	sizes, err := b.List(ctx)
	// Objects with short names are left out, so the node never deletes them. A node uploads only under long names, so a
	// person must have copied them here.
	return ListBackups(sizes, func(string) (io.ReadCloser, error) { return nil, errors.ErrUnsupported }), err
}

// evict deletes nothing: an upload that fails must leave all older backups.
func (b *bucket) evict(context.Context, []StoredBackup) {}

func (b *bucket) save(ctx context.Context, info BackupInfo, write func(io.Writer) error) (string, error) {
	name := b.cfg.LongName(info)
	return name, b.Put(ctx, name, write)
}

func (b *bucket) expire(ctx context.Context, own []StoredBackup) error {
	if b.cfg.BucketRotates {
		return nil
	}
	for _, old := range own[:max(0, len(own)-b.cfg.Keep)] {
		if err := b.Delete(ctx, old.Name); err != nil {
			return err
		}
	}
	return nil
}
