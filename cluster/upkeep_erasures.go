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

// erasedFile exists in the data directory while a scrub is pending. A scrub rewrites the node's files in order to remove the
// bytes of erased data.
const erasedFile = "scrub-due"

// erasedDocument is the content of erasedFile.
type erasedDocument struct {
	documentHead
	ErasedAt time.Time `json:"erasedAt"`
}

// erasures remembers since when this node's files may hold erased data, which a scrub must remove. When a node starts, it
// learns of the erasures after its newest snapshot by replaying the log. It learns of earlier erasures only from erasedFile,
// so it saves that file before each snapshot.
//
// mu guards the fields `oldest` and `later`. The mutex `saving` guards the field `saved`. Lock `saving` before mu.
type erasures struct {
	path  string
	log   *slog.Logger
	noted chan struct{} // is signalled when Note sets the field `oldest`

	mu     sync.Mutex
	oldest time.Time // the oldest erasure that no finished scrub has covered; zero if there is none
	later  time.Time // the first erasure since the last scrub began

	saving diskmutex.Mutex
	saved  time.Time // the time in the file
}

func openErasures(path string, log *slog.Logger) *erasures {
	e := &erasures{path: path, log: log, noted: make(chan struct{}, 1)}
	var d erasedDocument
	switch err := readDocument(path, &d); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		log.Warn("cannot read the time of the last erasure; scrubbing files now", "error", err)
		e.oldest = time.UnixMilli(1)
	case d.ErasedAt.After(time.Now()): // the clock was set back
		e.oldest = time.Now()
	default:
		e.oldest = d.ErasedAt
		e.saved = d.ErasedAt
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

// due returns the time at which the next scrub should begin, which may be in the past. That is the time of the oldest
// unscrubbed erasure plus the delay `after`. due returns the zero time if no scrub is needed.
func (e *erasures) due(after time.Duration) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.oldest.IsZero() {
		return time.Time{}
	}
	return e.oldest.Add(after)
}

// dueMs is like the method `due`, but returns Unix milliseconds. It returns 0 if no scrub is needed.
func (e *erasures) dueMs(after time.Duration) int64 {
	if due := e.due(after); !due.IsZero() {
		return due.UnixMilli()
	}
	return 0
}

// begin notes that a scrub begins. If the scrub succeeds, the caller must call the returned function, which forgets the
// erasures that happened before the scrub began.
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

// Save brings the file up to date. It only logs an error, because the snapshot must proceed in any case.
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
		e.log.Warn("cannot save the time of the last erasure; after a restart, this node may not scrub its files", "error", err)
		return
	}
	e.saved = oldest
}
