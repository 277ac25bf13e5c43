package snapstore

import (
	"io"
	"sync"
)

// readAheadBytes is the size of a block, and readAheadBlocks how many blocks are read ahead. So one processor reads the
// snapshot and verifies raft's checksum, while another one decodes it.
const (
	readAheadBytes  = 1 << 20
	readAheadBlocks = 4
)

// aheadReader reads ahead from another reader in its own goroutine. Close stops that goroutine and waits for it.
type aheadReader struct {
	filled chan []byte // closed behind the last one
	spare  chan []byte
	done   chan struct{} // closed by the first Close
	close  sync.Once
	err    error  // of the source; to be read once filled is closed
	block  []byte // to be given back to spare
	unread []byte // of block
}

func readAhead(r io.Reader) *aheadReader {
	a := &aheadReader{
		filled: make(chan []byte, readAheadBlocks),
		spare:  make(chan []byte, readAheadBlocks),
		done:   make(chan struct{}),
	}
	for range readAheadBlocks {
		a.spare <- make([]byte, readAheadBytes)
	}
	go a.run(r)
	return a
}

func (a *aheadReader) run(r io.Reader) {
	defer close(a.filled)
	for {
		select {
		case block := <-a.spare:
			n, err := io.ReadFull(r, block[:readAheadBytes])
			a.filled <- block[:n] // there is room for all blocks
			if err != nil {
				a.err = err
				return
			}
		case <-a.done:
			return
		}
	}
}

// Read implements io.Reader.
func (a *aheadReader) Read(p []byte) (int, error) {
	for len(a.unread) == 0 {
		if a.block != nil {
			a.spare <- a.block
		}
		block, ok := <-a.filled
		if !ok {
			a.block = nil
			return 0, a.failure()
		}
		a.block, a.unread = block, block
	}
	n := copy(p, a.unread)
	a.unread = a.unread[n:]
	return n, nil
}

func (a *aheadReader) failure() error {
	switch a.err {
	case nil:
		return io.ErrClosedPipe
	case io.ErrUnexpectedEOF:
		return io.EOF
	default:
		return a.err
	}
}

// Close ends the reading. It must not run at the same time as Read. Afterwards the caller may close the source.
func (a *aheadReader) Close() error {
	a.close.Do(func() { close(a.done) })
	for range a.filled { // until the goroutine has ended
	}
	return nil
}
