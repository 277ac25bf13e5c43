package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/zstd"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/internal/durable"
	"github.com/syllecta/syllecta/snapshot"
)

// spaceCheckBytes is how much is written between two checks of the free space.
const spaceCheckBytes = 16 << 20

// backupDirectory keeps scheduled backups in Config.BackupDir.
type backupDirectory struct {
	cfg       Config
	log       *slog.Logger
	oversized bool // the newest backup alone exceeds the limit in bytes, and that was logged
	existed   bool // the node has found or created the directory since its start
}

// prepare returns why the node cannot write to the directory, and removes unfinished backups that a crash left behind. A full disk is
// no error here, because the next backup first removes old ones.
func (d *backupDirectory) prepare(nodeID string) error {
	err := d.tryWriting(unfinishedBackup(d.cfg.ClusterName, nodeID))
	if err == nil || logstore.OutOfSpace(err) {
		return nil
	}
	return fmt.Errorf("%s: %w", d.cfg.BackupDir, err)
}

func (d *backupDirectory) tryWriting(pattern string) error {
	// A directory that vanishes later has probably lost its disk. A new one would put the backups on another disk, unnoticed.
	if !d.existed {
		if err := os.MkdirAll(d.cfg.BackupDir, 0o700); err != nil {
			return err
		}
		d.existed = true
	}
	if err := snapstore.RemoveUnfinished(filepath.Join(d.cfg.BackupDir, pattern)); err != nil {
		return err
	}
	f, err := os.CreateTemp(d.cfg.BackupDir, pattern)
	if err != nil {
		// The file's name is random, and would make each attempt look like a new cause.
		return fmt.Errorf("cannot create a file: %w", cmp.Or(errors.Unwrap(err), err))
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// unfinishedBackup returns the name pattern of this node's unfinished backups. It contains '+', which no other name
// does.
func unfinishedBackup(clusterName, nodeID string) string {
	return "." + clusterName + "+" + nodeID + "+*.tmp"
}

func (d *backupDirectory) String() string { return d.cfg.BackupDir }

func (d *backupDirectory) list(_ context.Context, prefix string) ([]StoredBackup, error) {
	return ListBackupDir(d.cfg.BackupDir, prefix)
}

// makeRoom applies the limits, because the disk may have filled since the last backup. A failure must not prevent the new one, and is
// reported after it.
func (d *backupDirectory) makeRoom(ctx context.Context, own []StoredBackup) { _ = d.expire(ctx, own) }

// save writes a file, verifies it, and then gives it its name.
func (d *backupDirectory) save(ctx context.Context, info BackupInfo, write func(io.Writer) error) (string, error) {
	f, err := os.CreateTemp(d.cfg.BackupDir, unfinishedBackup(info.ClusterName, info.NodeID)) // mode 0600
	if err != nil {
		return "", err
	}
	name := d.nameOf(info)
	return name, durable.ReplaceWith(f, filepath.Join(d.cfg.BackupDir, name), func(f *os.File) error { return d.writeFile(ctx, f, write) })
}

// nameOf returns the short name, unless the backup is compressed or encrypted, or would replace a file that may be of another cluster.
func (d *backupDirectory) nameOf(info BackupInfo) string {
	short, packed := shortBackupName(info), d.cfg.BackupCompress || d.cfg.EncryptBackup != nil
	path := filepath.Join(d.cfg.BackupDir, short)
	_, err := os.Lstat(path)
	there := describedIn(path, func(path string) (io.ReadCloser, error) { return os.Open(path) })
	if packed || !errors.Is(err, os.ErrNotExist) && (there == nil || there.ClusterID != info.ClusterID) {
		return d.cfg.longBackupName(info)
	}
	return short
}

func (d *backupDirectory) writeFile(ctx context.Context, f *os.File, write func(io.Writer) error) error {
	written, read := crc32.NewIEEE(), crc32.NewIEEE()
	err := write(&spaceCheckedWriter{w: io.MultiWriter(f, written), room: func(bytes int64) error {
		return roomIn(d.cfg.BackupDir, bytes, d.cfg.DiskFreeFloor)
	}})
	if errors.Is(err, ErrStorageFull) && !errors.Is(err, errBackupYields) {
		return fmt.Errorf("the backup does not fit into %s beside those that are kept; free space there, lower "+
			"--backup-keep-bytes, or move --backup-dir to a larger disk: %w", d.cfg.BackupDir, err)
	}
	if err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	// The node cannot read an encrypted backup, so it compares the bytes.
	if d.cfg.EncryptBackup == nil {
		err = d.verify(&boundReader{ctx, f})
	} else if _, err = io.Copy(read, &boundReader{ctx, f}); err == nil && read.Sum32() != written.Sum32() {
		err = errors.New("the file has other bytes")
	}
	if err != nil {
		return fmt.Errorf("verify the backup that was written: %w", err)
	}
	return nil
}

func (d *backupDirectory) verify(r io.Reader) error {
	if d.cfg.BackupCompress {
		plain, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return err
		}
		defer plain.Close()
		r = plain
	}
	_, err := snapshot.Verify(r)
	return err
}

// spaceCheckedWriter asks for room ahead of its writes, so that a backup fails before the node does.
type spaceCheckedWriter struct {
	w         io.Writer
	room      func(bytes int64) error
	unchecked int // bytes that may be written before the next check
}

func (f *spaceCheckedWriter) Write(p []byte) (int, error) {
	if f.unchecked -= len(p); f.unchecked < 0 {
		if err := f.room(spaceCheckBytes + int64(len(p))); err != nil {
			return 0, err
		}
		f.unchecked = spaceCheckBytes
	}
	return f.w.Write(p)
}

// expire removes the oldest backups above the limits, and warns once if the newest alone exceeds the limit in bytes.
func (d *backupDirectory) expire(_ context.Context, own []StoredBackup) error {
	if len(own) == 0 {
		return nil
	}
	free, _, err := diskSpace(d.cfg.BackupDir)
	if err != nil {
		return err
	}
	expired, limit := d.cfg.expiredBackups(own, free, onOneDisk(d.cfg.BackupDir, d.cfg.DataDir))
	if kept := len(own) - len(expired); len(expired) > 0 && kept < d.cfg.BackupKeep {
		d.log.Info("removing old backups to stay within --backup-keep-bytes", "removed", len(expired), "kept", kept, "limitBytes", limit)
	}
	for _, old := range expired {
		if err := os.Remove(filepath.Join(d.cfg.BackupDir, old.Name)); err != nil {
			return fmt.Errorf("remove an old backup: %w", err)
		}
	}
	newest := own[len(own)-1]
	if newest.Bytes > limit && !d.oversized {
		d.log.Warn("the newest backup alone exceeds the limit, so no older one is kept; raise --backup-keep-bytes, or move "+
			"--backup-dir to a larger disk", "file", filepath.Join(d.cfg.BackupDir, newest.Name),
			"backupBytes", newest.Bytes, "limitBytes", limit, "freeBytes", free)
	}
	d.oversized = newest.Bytes > limit
	return nil
}

// expiredBackups returns the oldest of own that exceed BackupKeep or the limit in bytes, but never the newest. Beside the data, the
// default limit is half of the space that is free or theirs, so it falls as the data grows. Elsewhere it leaves room for the next
// backup, which may be larger.
func (cfg Config) expiredBackups(own []StoredBackup, freeBytes int64, besideData bool) (expired []StoredBackup, limitBytes int64) {
	var kept int64
	for _, b := range own {
		kept += b.Bytes
	}
	spare := (freeBytes + kept) / 2
	if !besideData {
		spare = min(spare, 2*own[len(own)-1].Bytes+cfg.DiskFreeFloor)
	}
	limitBytes = cmp.Or(cfg.BackupKeepBytes, freeBytes+kept-spare)
	n := 0
	for ; n < len(own)-1 && (len(own)-n > cfg.BackupKeep || kept > limitBytes); n++ {
		kept -= own[n].Bytes
	}
	return own[:n], limitBytes
}
