package snapstore

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/snapshot"
)

// transferMagic is the first bytes in the transfer of a checkpoint, which is a snapshot whose rows are in separate files.
// The transfer of any other snapshot begins with the magic bytes of package snapshot. The two differ in more than one bit,
// so a single flipped bit cannot make one kind of transfer look like the other.
const (
	transferMagic      = "\x89SYLROW1"
	transferHeaderSize = len(transferMagic) + 8
)

// ErrCut means that a transfer ended early, as it does when the leader stops. That is no sign of damage on this node.
var ErrCut = errors.New("the snapshot transfer was interrupted")

func transferHeader(stateSize int64) []byte {
	return binary.LittleEndian.AppendUint64([]byte(transferMagic), uint64(stateSize))
}

func (h head) transferSize(stateSize int64) int64 {
	if h.files == nil {
		return stateSize
	}
	return int64(transferHeaderSize) + stateSize + h.files.bytes()
}

// Receive reads a transferred snapshot from src, and verifies it while writing it to the sink `into`. That sink must belong
// to this store. Receive also returns how many bytes it has read.
func (s *Store) Receive(into raft.SnapshotSink, src io.Reader) (Meta, int64, error) {
	metered := s.meter("receiving a snapshot", src, 0)
	defer metered.end()
	h, err := s.receive(into, metered)
	switch {
	case errors.Is(err, snapshot.ErrTruncated), metered.broken != nil && errors.Is(err, metered.broken):
		cause := cmp.Or(metered.broken, io.ErrUnexpectedEOF)
		s.log.Info("snapshot transfer was interrupted; nothing was changed", "bytes", metered.done.Load(), "error", cause)
		err = fmt.Errorf("%w: %w", ErrCut, cause)
	case err != nil:
		err = fmt.Errorf("receive a snapshot: %w", err)
	}
	return h.Meta, metered.done.Load(), err
}

func (s *Store) receive(into raft.SnapshotSink, metered *meter) (head, error) {
	src := bufio.NewReader(metered)
	header, err := src.Peek(transferHeaderSize)
	if errors.Is(err, io.EOF) { // every snapshot is longer than this header
		err = snapshot.ErrTruncated
	}
	if err != nil {
		return head{}, err
	}
	var state io.Reader = src
	var stateSize int64
	checkpoint := string(header[:len(transferMagic)]) == transferMagic
	if checkpoint {
		stateSize = int64(binary.LittleEndian.Uint64(header[len(transferMagic):]))
		state = io.LimitReader(src, stateSize)
		_, _ = src.Discard(transferHeaderSize) // cannot fail, because Peek has buffered these bytes
	}
	h, err := verifyState(io.TeeReader(state, into))
	if err == nil && checkpoint != (h.files != nil) {
		err = fmt.Errorf("%w: its header does not match its content", snapshot.ErrCorrupt)
	}
	if err != nil || !checkpoint {
		return h, err
	}
	metered.total.Store(h.transferSize(stateSize))
	if err := s.Room(h.files.bytes()); err != nil {
		return h, fmt.Errorf("it needs %d bytes in addition to the current data: %w", h.files.bytes(), err)
	}
	dir := filepath.Join(s.pathOf(into), rowsDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return h, err
	}
	for _, f := range h.files {
		if err := f.create(dir, func(dst *os.File) error { return s.receiveFile(dst, f.verified(src)) }); err != nil {
			return h, err
		}
	}
	if _, err := src.Peek(1); err == nil {
		return h, fmt.Errorf("%w: unexpected data after its last file", snapshot.ErrCorrupt)
	}
	return h, errors.Join(logstore.SyncDir(dir), logstore.SyncDir(s.pathOf(into)))
}

// receiveFile writes one file of a transfer. It uses a pacedWriter, which sends each piece to the disk at once, so that
// dirty pages do not delay the Raft log. But it turns off the pauses that a pacedWriter normally makes between the pieces.
func (s *Store) receiveFile(dst *os.File, src io.Reader) error {
	w := &pacedWriter{dst: spaceCheckWriter{dst, s}, file: dst, ctx: context.Background(), hurry: func() bool { return true }}
	if err := copyBlocks(w, src); err != nil {
		return err
	}
	return dst.Sync()
}
