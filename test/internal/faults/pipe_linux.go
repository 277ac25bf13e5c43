package faults

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

// LogPipe is a pipe to a log collector that can stop reading. The collector appends to a file.
type LogPipe struct {
	Input *os.File // the end to which processes write

	t       *testing.T
	file    *os.File
	reading sync.Mutex // is held while the pipe is blocked
}

// NewLogPipe returns a pipe to the file at path. Its cleanup waits until the processes that use the pipe have exited.
func NewLogPipe(t *testing.T, path string) *LogPipe {
	t.Helper()
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	output, input, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &LogPipe{Input: input, t: t, file: file}
	var collector sync.WaitGroup
	collector.Go(func() {
		if _, err := io.Copy(writerFunc(p.collect), output); err != nil {
			t.Errorf("collect the log: %v", err)
		}
	})
	t.Cleanup(func() {
		input.Close()
		collector.Wait()
		output.Close()
		file.Close()
	})
	return p
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// filler is the byte with which Block fills the pipe. No log contains it, so the collector can leave it out.
const filler = 0

func (p *LogPipe) collect(chunk []byte) (int, error) {
	p.reading.Lock()
	defer p.reading.Unlock()
	_, err := p.file.Write(bytes.ReplaceAll(chunk, []byte{filler}, nil))
	return len(chunk), err
}

// Block stops the collector and fills the pipe, so that the next write blocks until resume is called or the test ends.
func (p *LogPipe) Block() (resume func()) {
	p.t.Helper()
	p.reading.Lock()
	resume = sync.OnceFunc(p.reading.Unlock)
	p.t.Cleanup(resume)

	// The pipe is opened again, because the processes share the flags of Input, and their writes must block.
	fd, err := unix.Open(pathOf(p.Input), unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		p.t.Fatal(err)
	}
	defer unix.Close(fd)
	// The collector reads once more before it stops, and that makes space again. So fill the pipe until it stays full.
	for p.fill(fd) > 0 {
		time.Sleep(testcluster.PollInterval)
	}
	return resume
}

// fill writes until the pipe has no space for another byte, and returns how many bytes that took.
func (p *LogPipe) fill(fd int) (written int) {
	p.t.Helper()
	for chunk := bytes.Repeat([]byte{filler}, os.Getpagesize()); len(chunk) > 0; {
		n, err := unix.Write(fd, chunk)
		switch {
		case errors.Is(err, unix.EAGAIN):
			chunk = chunk[:len(chunk)/2]
		case err != nil:
			p.t.Fatal(err)
		default:
			written += n
		}
	}
	return written
}
