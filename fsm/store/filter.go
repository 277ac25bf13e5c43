package store

// filter is a Bloom filter of the hashes of keys. All bits of a key are in one block, so a lookup costs at most one cache
// miss. A filter with more keys than it was sized for stays correct, but has more false positives.
type filter []filterBlock

type filterBlock [8]uint64

const (
	// keysPerBlock gives each key 10 bits, which results in about 1% false positives.
	keysPerBlock  = 51
	minFilterKeys = 4 << 10
)

func newFilter(keys int) filter { return make(filter, max(keys, minFilterKeys)/keysPerBlock) }

// locate returns the block for a hash, and a number that says which bits of that block belong to the hash. Each group of six
// bits in the number selects one bit in one of the block's eight words.
func (f filter) locate(hash uint64) (*filterBlock, uint64) {
	const mix = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	return &f[(hash>>32)*uint64(len(f))>>32], hash * mix >> 16
}

func (f filter) add(hash uint64) {
	if f == nil {
		return
	}
	block, bits := f.locate(hash)
	for i := range block {
		block[i] |= 1 << (bits >> (6 * i) & 63)
	}
}

// addAll adds up to a few thousand hashes. Its first loop only loads their blocks into the CPU cache. The loop's body is so short
// that the CPU waits for several cache misses at once. The return value exists only to keep the compiler from removing that loop.
//
//go:noinline
func (f filter) addAll(hashes []uint64) (sum uint64) {
	for _, hash := range hashes {
		block, _ := f.locate(hash)
		sum += block[0]
	}
	for _, hash := range hashes {
		f.add(hash)
	}
	return sum
}

// mayHave returns true for each hash that was added, and for a few others.
func (f filter) mayHave(hash uint64) bool {
	block, bits := f.locate(hash)
	all := uint64(1)
	for i := range block {
		all &= block[i] >> (bits >> (6 * i) & 63)
	}
	return all == 1
}
