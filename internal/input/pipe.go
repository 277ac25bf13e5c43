package input

import (
	"bytes"
	"os"
	"sync"
)

// maxRememberedPipes is far more than one command line names.
const maxRememberedPipes = 64

// drained has the text of the pipes that this process has read, by their paths. A pipe delivers its content only once, but a
// command may need a token or a CA for several clients.
var drained = struct {
	sync.Mutex
	byPath map[string]drainedPipe
}{byPath: map[string]drainedPipe{}}

type drainedPipe struct {
	info os.FileInfo // taken after the last write
	text []byte
}

// IsPipe reports whether a file is a pipe, such as the one that a shell passes for <(command).
func IsPipe(info os.FileInfo) bool { return info.Mode()&os.ModeNamedPipe != 0 }

// rememberPipe keeps the text that was read from f, if f is a pipe.
func rememberPipe(f *os.File, text []byte) {
	info, err := f.Stat()
	if err != nil || !IsPipe(info) {
		return
	}
	drained.Lock()
	defer drained.Unlock()
	if len(drained.byPath) == maxRememberedPipes {
		clear(drained.byPath)
	}
	drained.byPath[f.Name()] = drainedPipe{info, bytes.Clone(text)}
}

// recallPipe returns the text that was read from a pipe, unless the path now leads to another file, or the pipe was written
// to since.
func recallPipe(path string) (text []byte, found bool) {
	drained.Lock()
	pipe, found := drained.byPath[path]
	drained.Unlock()
	if !found {
		return nil, false
	}
	info, err := os.Stat(path)
	if err != nil || !os.SameFile(info, pipe.info) || !info.ModTime().Equal(pipe.info.ModTime()) {
		return nil, false
	}
	return bytes.Clone(pipe.text), true
}
