package cluster

import (
	"context"
	"errors"
	"io"
)

// BackupBucket is a place for backups on another machine. Each method has a deadline of its own, and returns soon after ctx ends.
type BackupBucket interface {
	// String returns the URL of the place.
	String() string
	// List returns the size of each object, by name.
	List(ctx context.Context) (map[string]int64, error)
	// Put stores what write writes. If write fails, there is no object.
	Put(ctx context.Context, name string, write func(io.Writer) error) error
	Delete(ctx context.Context, name string) error
}

// BackupUpload may be implemented by the writer that BackupBucket.Put provides.
type BackupUpload interface {
	// Expect gets the estimated size before the first write, and returns the memory that the upload will take. The upload calls waiting
	// with each error after which it tries again, and with nil when it goes on.
	Expect(bytes int64, waiting func(error)) (memoryBytes int64)
}

// backupBucket keeps scheduled backups in Config.BackupBucket.
type backupBucket struct {
	BackupBucket
	cfg Config
}

func (b *backupBucket) list(ctx context.Context, _ string) ([]StoredBackup, error) {
	sizes, err := b.List(ctx)
	// A node gives no object a short name. So somebody has copied such a backup here, and it is theirs to delete.
	return ListBackups(sizes, func(string) (io.ReadCloser, error) { return nil, errors.ErrUnsupported }), err
}

// makeRoom deletes nothing: an upload that fails must leave all older backups.
func (b *backupBucket) makeRoom(context.Context, []StoredBackup) {}

func (b *backupBucket) save(ctx context.Context, info BackupInfo, write func(io.Writer) error) (string, error) {
	name := b.cfg.longBackupName(info)
	return name, b.Put(ctx, name, write)
}

func (b *backupBucket) expire(ctx context.Context, own []StoredBackup) error {
	if b.cfg.BackupBucketRotates {
		return nil
	}
	for _, old := range own[:max(0, len(own)-b.cfg.BackupKeep)] {
		if err := b.Delete(ctx, old.Name); err != nil {
			return err
		}
	}
	return nil
}
