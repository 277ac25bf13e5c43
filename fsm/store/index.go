package store

const (
	// indexSegments is the number of segments in an index. Each segment grows separately, which keeps pauses short: in an
	// index with ten million entries, growing one segment takes about ten microseconds. The upper bits of a hash select the
	// segment, and its lower 32 bits select the slot in that segment.
	indexSegments    = 1 << indexSegmentBits
	indexSegmentBits = 10
	minSegmentHomes  = 8
	minSpillSlots    = 8
)

// index finds locks by the hashes of their keys. It stores no keys, so the caller must compare the key that it seeks with
// the key of each lock that is found. Apart from its segments, the index has no pointers that the garbage collector must
// follow.
type index struct {
	segments []indexSegment // nil until the first entry is added
	count    int
}

// indexSegment is a hash table with linear probing, whose entries are sorted by hash.
//
// Each hash has a home: the slot that it would have if all hashes were spread evenly. An entry is at its home or after it,
// and no slot between the two is empty. So a search can stop at the first slot that is empty or has a greater hash, and a
// resize can copy the entries in one pass from front to back. After the last home come extra slots, for entries that spill
// over the end. When these spill slots are full, more are added.
type indexSegment struct {
	slots []indexSlot
	homes int // the number of slots that are homes; at most len(slots)
	used  int // the number of entries
}

// indexSlot is an entry; ref 0 means that it is empty.
type indexSlot struct {
	hash uint32
	ref  lockRef
}

func (s *indexSegment) home(hash uint32) int { return int(uint64(hash) * uint64(s.homes) >> 32) }

func (x *index) segment(hash uint64) *indexSegment {
	if x.segments == nil {
		x.segments = make([]indexSegment, indexSegments)
	}
	return &x.segments[hash>>(64-indexSegmentBits)]
}

// find returns the first lock with that hash for which match returns true.
func (x *index) find(hash uint64, match func(lockRef) bool) (lockRef, bool) {
	if x.count == 0 {
		return 0, false
	}
	s := x.segment(hash)
	h := uint32(hash)
	if s.used == 0 {
		return 0, false
	}
	for _, slot := range s.slots[s.home(h):] {
		if slot.ref == 0 || slot.hash > h {
			break
		}
		if slot.hash == h && match(slot.ref) {
			return slot.ref, true
		}
	}
	return 0, false
}

// touch reads the slot where find would start, so that the CPU loads it into its cache. The result only keeps the compiler
// from removing the read.
func (x *index) touch(hash uint64) uint32 {
	if x.count == 0 {
		return 0
	}
	s := x.segment(hash)
	if s.used == 0 {
		return 0
	}
	return s.slots[s.home(uint32(hash))].hash
}

// Prefetch warms the CPU's cache for the lookups of the keys with these hashes. It reads the memory at which each lookup
// will start. In a large index each lookup has a cache miss, and Prefetch lets these misses overlap. The return value has no
// meaning.
//
//go:noinline
func Prefetch(locks *Locks, records *Records, hashes []Hashes) (sum uint32) {
	for _, h := range hashes {
		block, _ := records.filter.locate(h.stored)
		sum += locks.index.touch(h.hash) + uint32(block[0])
	}
	return sum
}

// add adds a lock. There may be others with the same hash.
func (x *index) add(hash uint64, ref lockRef) {
	s := x.segment(hash)
	if 5*s.used >= 4*s.homes {
		s.resize(max(minSegmentHomes, s.homes+s.homes/4), minSpillSlots)
	}
	for !s.insert(indexSlot{uint32(hash), ref}) {
		s.resize(s.homes, 2*(len(s.slots)-s.homes))
	}
	x.count++
}

// remove removes a lock, and reports whether it was there.
func (x *index) remove(hash uint64, ref lockRef) bool {
	if x.count == 0 {
		return false
	}
	s := x.segment(hash)
	i := s.slotOf(uint32(hash), ref)
	if i < 0 {
		return false
	}
	s.close(i)
	x.count--
	if s.used < s.homes/4 && s.homes > minSegmentHomes {
		s.resize(max(minSegmentHomes, s.homes/2), minSpillSlots)
	}
	return true
}

// slotOf returns the index of a lock's slot, or -1.
func (s *indexSegment) slotOf(hash uint32, ref lockRef) int {
	if s.used == 0 {
		return -1
	}
	for i := s.home(hash); i < len(s.slots) && s.slots[i].ref != 0 && s.slots[i].hash <= hash; i++ {
		if s.slots[i].hash == hash && s.slots[i].ref == ref {
			return i
		}
	}
	return -1
}

// insert adds an entry in the order of hashes, and shifts the following entries up to the next empty slot. If no empty slot
// follows, it changes nothing and returns false.
func (s *indexSegment) insert(slot indexSlot) bool {
	i := s.home(slot.hash)
	for i < len(s.slots) && s.slots[i].ref != 0 && s.slots[i].hash <= slot.hash {
		i++
	}
	gap := i
	for gap < len(s.slots) && s.slots[gap].ref != 0 {
		gap++
	}
	if gap == len(s.slots) {
		return false
	}
	copy(s.slots[i+1:gap+1], s.slots[i:gap])
	s.slots[i] = slot
	s.used++
	return true
}

// close removes the entry at i, and moves entries after it closer to their homes.
func (s *indexSegment) close(i int) {
	end := i + 1
	for end < len(s.slots) && s.slots[end].ref != 0 && s.home(s.slots[end].hash) < end {
		end++
	}
	copy(s.slots[i:], s.slots[i+1:end])
	s.slots[end-1] = indexSlot{}
	s.used--
}

// resize rebuilds the segment with the given number of homes, followed by the given number of spill slots. It doubles the
// number of spill slots until all entries fit.
func (s *indexSegment) resize(homes, spill int) {
	resized := indexSegment{slots: make([]indexSlot, homes+spill), homes: homes, used: s.used}
	next := 0
	for _, slot := range s.slots {
		if slot.ref == 0 {
			continue
		}
		i := max(next, resized.home(slot.hash))
		if i == len(resized.slots) {
			s.resize(homes, 2*spill)
			return
		}
		resized.slots[i] = slot
		next = i + 1
	}
	*s = resized
}
