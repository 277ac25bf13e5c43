//go:build cgo

package rowstore

// allocatesOutsideHeap says whether Pebble takes its memtables and its cache from C's allocator.
const allocatesOutsideHeap = true
