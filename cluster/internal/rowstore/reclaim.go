package rowstore

import (
	"bytes"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm/store"
)

// A busy store gets the disk of dropped ranges back from its usual compactions. An idle one has none, so it is given some.
const (
	reclaimDelay = 5 * time.Second
	// A range is compacted if it still takes more than one part in reclaimShare of the store.
	reclaimShare = 16
	// maxDropped is how many ranges are remembered. Those that touch count as one.
	maxDropped = 64
)

// reclaimLater remembers a dropped range.
func (d *DB) reclaimLater(r store.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropped = slices.DeleteFunc(d.dropped, func(other store.Range) bool {
		if bytes.Compare(other.To, r.From) < 0 || bytes.Compare(r.To, other.From) < 0 {
			return false
		}
		r.From = slices.MinFunc([][]byte{r.From, other.From}, bytes.Compare)
		r.To = slices.MaxFunc([][]byte{r.To, other.To}, bytes.Compare)
		return true
	})
	d.dropped = append(d.dropped[max(0, len(d.dropped)+1-maxDropped):], r)
	if d.reclaimer == nil && !d.closing {
		d.reclaimer = time.AfterFunc(reclaimDelay, d.reclaim)
	}
}

// reclaim compacts the dropped ranges that are worth it. The others are looked at again after the next drop.
func (d *DB) reclaim() {
	defer store.Catch(new(error)) // a failure has been reported
	d.enter(d.life)
	defer d.leave()
	d.mu.Lock()
	dropped := slices.Clone(d.dropped)
	d.reclaimer = nil
	d.mu.Unlock()
	for _, r := range dropped {
		size, err := d.pebble.EstimateDiskUsage(r.From, r.To)
		if err == nil && size > d.pebble.Metrics().Table.Local.LiveSize/reclaimShare {
			err = d.pebble.Compact(d.life, r.From, r.To, false)
		}
		mustLive(d.life)
		d.must("compact dropped rows", err)
	}
}
