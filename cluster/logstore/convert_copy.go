package logstore

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// convertBatchEntries and convertBatchBytes limit one write to the new log.
	convertBatchEntries = 256
	convertBatchBytes   = 4 << 20
)

// copy copies the entries, the term and the vote to the new log. A batch ends at a missing index, so each batch is
// contiguous.
func (c *conversion) copy() error {
	logs := guarded(c.target)
	var batch []*raft.Log
	bytes := 0
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		err := logs.StoreLogs(batch)
		batch = nil
		bytes = 0
		return err
	}
	err := c.each(func(log *raft.Log) error {
		if len(batch) > 0 && log.Index != batch[len(batch)-1].Index+1 {
			if err := flush(); err != nil {
				return err
			}
		}
		batch = append(batch, log)
		bytes += len(log.Data)
		if len(batch) < convertBatchEntries && bytes < convertBatchBytes {
			return nil
		}
		return flush()
	})
	if err = errors.Join(err, flush()); err != nil {
		return err
	}
	return copyStable(c.source, c.target)
}

func copyStable(from, to raft.StableStore) error {
	for _, key := range stableNumbers {
		n, err := from.GetUint64([]byte(key))
		if err == nil {
			err = to.SetUint64([]byte(key), n)
		}
		if err != nil && !absent(err) {
			return err
		}
	}
	for _, key := range stableValues {
		value, err := from.Get([]byte(key))
		if err == nil {
			err = to.Set([]byte(key), value)
		}
		if err != nil && !absent(err) {
			return err
		}
	}
	return nil
}

// verify compares the new log with the old one: first each entry, then the term and the vote.
func (c *conversion) verify() error {
	converted := guarded(c.target)
	first, err := converted.FirstIndex()
	if err != nil {
		return err
	}
	last, err := converted.LastIndex()
	if err != nil {
		return err
	}
	if first != c.FirstIndex || last != c.LastIndex {
		return fmt.Errorf("the new log has entries %d to %d, but the old log has entries %d to %d", first, last, c.FirstIndex, c.LastIndex)
	}
	err = c.each(func(log *raft.Log) error {
		var got raft.Log
		if err := converted.GetLog(log.Index, &got); err != nil {
			return err
		}
		if !sameEntry(log, &got) {
			return fmt.Errorf("entry %d differs in the new log", log.Index)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.verifyStable()
}

func sameEntry(a, b *raft.Log) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && string(a.Data) == string(b.Data) &&
		string(a.Extensions) == string(b.Extensions) && a.AppendedAt.Equal(b.AppendedAt)
}

func (c *conversion) verifyStable() error {
	for _, key := range stableNumbers {
		want, wantErr := c.source.GetUint64([]byte(key))
		got, err := c.target.GetUint64([]byte(key))
		if err := compareStable(key, want == got, wantErr, err); err != nil {
			return err
		}
	}
	for _, key := range stableValues {
		want, wantErr := c.source.Get([]byte(key))
		got, err := c.target.Get([]byte(key))
		if err := compareStable(key, string(want) == string(got), wantErr, err); err != nil {
			return err
		}
	}
	return nil
}

// compareStable compares what the old and the new store returned for one key. wantErr is the old store's error, and err is
// the new store's. The parameter same says whether the two values were equal. A key that is absent from both stores counts
// as equal.
func compareStable(key string, same bool, wantErr, err error) error {
	switch {
	case wantErr != nil && !absent(wantErr):
		return wantErr
	case err != nil && !absent(err):
		return err
	case !same || absent(wantErr) != absent(err):
		return fmt.Errorf("raft's %s differs in the new store", key)
	default:
		return nil
	}
}

// guarded wraps a store in a Guard, which adds and verifies the entries' checksums. The Guard's Fatal callback does nothing
// here, because a call that fails also returns its error to the caller.
func guarded(s Store) *Logs {
	logs, _ := Guard{Deadline: time.Minute, Fatal: func(error) {}}.Watch(s, s)
	return logs
}

// each verifies every entry of the old log, passes the entry to the function do, and updates the counts in c.Conversion.
//
// The new log may be a WAL. If more than maxWALGap indexes are missing between two entries, a WAL drops all entries before
// that gap. So the counts leave out those entries, and later calls of this method skip them.
func (c *conversion) each(do func(*raft.Log) error) error {
	logs := guarded(c.source)
	first, err := logs.FirstIndex()
	if err != nil {
		return err
	}
	last, err := logs.LastIndex()
	if err != nil || last == 0 {
		return err
	}

	first = max(first, c.FirstIndex) // an earlier call may have found a large gap
	previous := first
	c.FirstIndex = first
	c.LastIndex = last
	c.Entries = 0
	c.Bytes = 0
	for index := first; index <= last; index++ {
		var log raft.Log
		err := logs.GetLog(index, &log)
		if errors.Is(err, raft.ErrLogNotFound) {
			continue
		}
		if err == nil {
			err = do(&log)
		}
		if err != nil {
			return err
		}

		if index > previous+1+maxWALGap {
			c.FirstIndex = index
			c.Entries = 0
			c.Bytes = 0
		}
		previous = index
		c.Entries++
		c.Bytes += int64(len(log.Data))
		c.progress(int64(len(log.Data)))
	}
	return nil
}
