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
	// Expect is called before the first write, with the estimated size of the backup. It returns how much memory the upload
	// will use. The upload calls the function `waiting` with each error that it is going to retry, and with nil when it
	// continues.
	Expect(bytes int64, waiting func(error)) (memoryBytes int64)
}

// bucket keeps scheduled backups in Config.Bucket.
type bucket struct {
	BackupBucket
	cfg Config
}

func (b *bucket) list(ctx context.Context, _ string) ([]StoredBackup, error) {
	sizes, err := b.List(ctx)
	// ListBackups opens an object only if its name lacks the cluster id, and leaves the object out if opening fails. Here
	// opening always fails, so the node never lists or deletes such objects. That is intended: a node uploads only under
	// names with the cluster id (see Config.LongName), so a person must have copied those objects here.
	return ListBackups(sizes, func(string) (io.ReadCloser, error) { return nil, errors.ErrUnsupported }), err
}

// evict is called before an upload. It deletes nothing, because the upload may fail, and all older backups must then still
// exist.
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
