package snapstore

import (
	"io"
	"sync"
)

// readAheadBytes is the size of a block, and readAheadBlocks is how many blocks are read ahead. Reading ahead lets one CPU
// read a snapshot and verify raft's checksum, while another CPU decodes the snapshot.
const (
	readAheadBytes  = 1 << 20
	readAheadBlocks = 4
)

// aheadReader reads ahead from another reader in its own goroutine. Close stops that goroutine and waits for it.
//
// There are readAheadBlocks buffers, which circulate. The goroutine takes a buffer from the channel `empty`, fills it, and
// sends it to the channel `filled`. Read consumes the buffer, and returns it to `empty`. Each channel can hold all buffers, so a
// send never blocks. Only the goroutine that calls Read uses the fields `block` and `unread`.
type aheadReader struct {
	filled chan []byte // closed when the goroutine ends
	empty  chan []byte
	done   chan struct{} // closed by the first Close
	close  sync.Once
	err    error  // the error of the underlying reader; valid once `filled` is closed
	block  []byte // the buffer that Read is consuming
	unread []byte // the rest of block
}

func readAhead(r io.Reader) *aheadReader {
	a := &aheadReader{
		filled: make(chan []byte, readAheadBlocks),
		empty:  make(chan []byte, readAheadBlocks),
		done:   make(chan struct{}),
	}
	for range readAheadBlocks {
		a.empty <- make([]byte, readAheadBytes)
	}
	go a.run(r)
	return a
}

func (a *aheadReader) run(r io.Reader) {
	defer close(a.filled)
	for {
		select {
		case block := <-a.empty:
			n, err := io.ReadFull(r, block[:readAheadBytes])
			a.filled <- block[:n]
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
			a.empty <- a.block
		}
		block, ok := <-a.filled
		if !ok {
			a.block = nil
			return 0, a.failure()
		}
		a.block = block
		a.unread = block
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

// Close ends the reading. It must not run at the same time as Read. Afterwards the caller may close the underlying reader.
func (a *aheadReader) Close() error {
	a.close.Do(func() { close(a.done) })
	for range a.filled { // until the goroutine has ended
	}
	return nil
}
