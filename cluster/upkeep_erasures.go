package cluster

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/diskmutex"
)

// erasedFile is in the data directory while a scrub is due.
const erasedFile = "scrub-due"

// erasedDocument is the content of erasedFile.
type erasedDocument struct {
	documentHead
	ErasedAt time.Time `json:"erasedAt"`
}

// erasures remembers since when this node's files may hold erased data. A start finds the erasures after the newest snapshot in the
// log. The others are known only from the file, so it is saved before each snapshot.
type erasures struct {
	path  string
	log   *slog.Logger
	noted chan struct{} // holds a value when oldest was set

	mu     sync.Mutex
	oldest time.Time // of those that no scrub has covered; zero if there is none
	later  time.Time // the first since the last scrub began

	saving diskmutex.Mutex
	saved  time.Time // what the file says
}

func openErasures(path string, log *slog.Logger) *erasures {
	e := &erasures{path: path, log: log, noted: make(chan struct{}, 1)}
	var d erasedDocument
	switch err := readDocument(path, &d); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		log.Warn("cannot read when data was erased; this node scrubs its files now", "error", err)
		e.oldest = time.UnixMilli(1)
	case d.ErasedAt.After(time.Now()): // the clock was set back
		e.oldest = time.Now()
	default:
		e.oldest, e.saved = d.ErasedAt, d.ErasedAt
	}
	return e
}

// Note notes an erasure. It does not wait for the disk.
func (e *erasures) Note() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.later.IsZero() {
		e.later = time.Now()
	}
	if e.oldest.IsZero() {
		e.oldest = e.later
		select {
		case e.noted <- struct{}{}:
		default: // the last value was not received yet
		}
	}
}

// due returns when the next scrub begins, or began; zero if none is needed.
func (e *erasures) due(after time.Duration) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.oldest.IsZero() {
		return time.Time{}
	}
	return e.oldest.Add(after)
}

// dueMs is due in Unix milliseconds, or 0.
func (e *erasures) dueMs(after time.Duration) int64 {
	if due := e.due(after); !due.IsZero() {
		return due.UnixMilli()
	}
	return 0
}

// begin notes that a scrub begins. done forgets the erasures from before that.
func (e *erasures) begin() (done func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.later = time.Time{}
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.oldest = e.later
	}
}

// Save brings the file up to date. A snapshot must go on whether that works or not, so an error is only logged.
func (e *erasures) Save() {
	defer e.saving.Take()()
	e.mu.Lock()
	oldest := e.oldest
	e.mu.Unlock()
	if oldest.Equal(e.saved) {
		return
	}
	var err error
	if oldest.IsZero() {
		err = os.Remove(e.path)
	} else {
		err = writeDocument(e.path, erasedDocument{documentHead{documentVersion}, oldest})
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("cannot save when data was erased; after a restart, this node may not scrub its files", "error", err)
		return
	}
	e.saved = oldest
}
