package rowstore

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
)

// maxFilteredKeys keeps a table's Bloom filter below 330 KB. Pebble always reads a whole filter. If a filter is too large to
// stay in the cache, reading it costs far more than reading the data block that the filter would let Pebble skip.
const maxFilteredKeys = 1 << 18

const bloomFilter = bloom.FilterPolicy(10)

// smallFilters gives Bloom filters only to tables with few and small rows. Other tables get a filter of one byte, which
// matches every key.
type smallFilters struct{}

// Name implements pebble.FilterPolicy. It is part of the format of checkpoints.
func (smallFilters) Name() string { return "syllecta.SmallBloomFilter" }

// MayContain implements pebble.FilterPolicy.
func (smallFilters) MayContain(t pebble.FilterType, filter, key []byte) bool {
	return len(filter) == 1 || bloomFilter.MayContain(t, filter, key)
}

// NewWriter implements pebble.FilterPolicy.
func (smallFilters) NewWriter(t pebble.FilterType) pebble.FilterWriter {
	return &filterWriter{bloom: bloomFilter.NewWriter(t)}
}

// filterWriter writes the filter of one table.
type filterWriter struct {
	bloom pebble.FilterWriter // nil if the table gets no filter
	keys  int
}

// AddKey implements pebble.FilterWriter.
func (w *filterWriter) AddKey(key []byte) {
	if w.bloom == nil {
		return
	}
	w.bloom.AddKey(key)
	w.keys++
	if _, large := cellBits[kindOf(key)]; large || w.keys > maxFilteredKeys {
		w.bloom = nil
	}
}

// Finish implements pebble.FilterWriter.
func (w *filterWriter) Finish(dst []byte) []byte {
	if w.bloom == nil {
		return append(dst, 0)
	}
	return w.bloom.Finish(dst)
}
