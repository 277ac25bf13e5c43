package cluster

import (
	"errors"
	"fmt"
	"io"
	"runtime"

	"github.com/klauspost/compress/zstd"

	"github.com/syllecta/syllecta/fsm"
)

// smallUploadBytes is the memory that an upload may always take, so that a node with full memory still makes backups.
const smallUploadBytes = 16 << 20

var errBackupYields = errors.New("the backup gave way to the node's work")

// writeScheduled compresses and encrypts while it writes, so that no plain byte reaches a place.
func (b *backups) writeScheduled(w io.Writer, info BackupInfo, state *fsm.Snapshot) error {
	return writeThrough(w, b.cfg.EncryptBackup, func(w io.Writer) error {
		if !b.cfg.BackupCompress {
			return writeBackup(w, info, state)
		}
		return writeThrough(w, compressBackup, func(w io.Writer) error { return writeBackup(w, info, state) })
	})
}

// writeThrough puts a layer, unless that is nil, between write and w.
func writeThrough(w io.Writer, layer func(io.Writer) (io.WriteCloser, error), write func(io.Writer) error) error {
	if layer == nil {
		return write(w)
	}
	inner, err := layer(w)
	if err != nil {
		return err
	}
	if err := write(inner); err != nil {
		return err
	}
	return inner.Close()
}

// compressBackup starts no goroutine and has a small window, which leaves the other cores and the memory to requests. The last option
// shrinks text without repetitions, such as base64.
func compressBackup(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20), zstd.WithAllLitEntropyCompression(true))
}

// yielding returns a writer into w that fails when the node needs the backup's memory or disk space for claims.
func (b *backups) yielding(s *backupSeries, w io.Writer) (io.Writer, error) {
	if upload, ok := w.(BackupUpload); ok {
		var results int64
		b.state.glance(func(m *fsm.Machine) { results = int64(m.RecordBytes()) })
		// The store compresses results, so they count in full. Its size stands for their keys and for the events.
		need := upload.Expect(results+b.disk.store.Load(), func(err error) { b.reportWait(s, err) })
		if need > smallUploadBytes && b.cfg.memory().plus(need).Reaches(memorySpentPercent) {
			runtime.GC() // the measurement may still include the last upload
		}
		if m := b.cfg.memory(); need > smallUploadBytes && m.plus(need).Reaches(memorySpentPercent) {
			return nil, fmt.Errorf("%w: it needs %d MiB of memory, and the node uses %d of its %d MiB", errBackupYields, need>>20, m.Used>>20, m.Budget>>20)
		}
	}
	besideData, before := !s.uploads && onOneDisk(b.cfg.BackupDir, b.cfg.DataDir), b.peers.facts.get().Room.shortage()
	mayYield := !s.yielded // a cluster that lives at its floor would never finish a backup
	s.yielded = false
	return &spaceCheckedWriter{w: w, room: func(bytes int64) error {
		// The captured state keeps all that was deleted since. A shortage that is older than the backup has another cause.
		if now := b.peers.facts.get().Room.shortage(); now > before && mayYield {
			s.yielded = true
			return fmt.Errorf("%w: %w", errBackupYields, now.err())
		}
		if besideData {
			return b.disk.room(bytes) // this floor grows with the store
		}
		return nil
	}}, nil
}
