package store

import (
	"bytes"
	"encoding/binary"
)

const (
	lockPageBytes = 8 << 10
	// lockUnitBytes is the size of a unit. A page is divided into slots, each of which holds one lock and takes a whole
	// number of units. All slots of a page have the same size.
	lockUnitBytes = 32
	lockUnitBits  = 8 // the bits of a lockRef that select the unit within a page
	maxLockUnits  = (maxLockSlotBytes + lockUnitBytes - 1) / lockUnitBytes
)

// lockPage is memory for locks. It holds no pointers.
type lockPage [lockPageBytes]byte

// lockRef is the address of a lock: the page's number in the upper bits, and the unit within the page in the lower ones.
// That is enough for 128 GiB of locks. Pages are numbered from 1, so 0 means no lock.
type lockRef uint32

func (r lockRef) page() uint32 { return uint32(r) >> lockUnitBits }

func (r lockRef) in(p *lockPage) lockSlot {
	return lockSlot(p[uint32(r)%(1<<lockUnitBits)*lockUnitBytes:])
}

// lockPages is the memory of all locks. Pages are copy-on-write: a snapshot shares them, and a shared page is copied before
// its first change. So a snapshot costs one list of pages, and the copying is spread over later changes.
//
// Each allocated page has at least one slot in use. A page is listed in the field `open` if and only if it has a free slot.
type lockPages struct {
	pages []lockPageState // by number; the state of a free page is the zero value
	free  []uint32        // numbers to reuse
	// open lists the pages with free slots, by the size of their slots in units.
	open [maxLockUnits + 1][]uint32
	// captures counts the snapshots that were taken. Each page remembers the value that this count had when the page was
	// allocated or last copied. If the count has grown since then, the page is shared with a snapshot.
	captures uint64
}

// lockPageState is a page together with the bookkeeping for its free slots. Released slots form a linked list, which starts
// at the field `freed`. The first two bytes of each released slot link to the next one, in the same encoding as `freed`.
type lockPageState struct {
	page     *lockPage
	captures uint64 // lockPages.captures when the page was allocated or copied
	units    uint16 // the size of each slot
	used     uint16 // the number of slots in use
	fresh    uint16 // the first slot that was never used
	// freed is the start of the list of released slots. It holds the first slot's number plus 1, so that 0 can mean an empty
	// list.
	freed  uint16
	openAt int32 // the page's index in lockPages.open[units]; -1 if the page is full
}

func (s *lockPageState) capacity() uint16 { return lockPageBytes / lockUnitBytes / s.units }

func (s *lockPageState) ref(number uint32, slot uint16) lockRef {
	return lockRef(number<<lockUnitBits | uint32(slot*s.units))
}

// read returns a slot that the caller must not change.
func (x *lockPages) read(ref lockRef) lockSlot { return ref.in(x.pages[ref.page()].page) }

// write returns a slot that the caller may change. It copies the page first if a snapshot shares it.
func (x *lockPages) write(ref lockRef) lockSlot {
	s := &x.pages[ref.page()]
	if s.captures != x.captures {
		s.page = (*lockPage)(bytes.Clone(s.page[:]))
		s.captures = x.captures
	}
	return ref.in(s.page)
}

// share returns all pages, indexed by their numbers, for a snapshot. The returned pages never change afterwards.
func (x *lockPages) share() []*lockPage {
	pages := make([]*lockPage, len(x.pages))
	for i := range x.pages {
		pages[i] = x.pages[i].page
	}
	x.captures++
	return pages
}

// allocate returns a free slot of at least size bytes.
func (x *lockPages) allocate(size int) lockRef {
	units := (size + lockUnitBytes - 1) / lockUnitBytes
	if len(x.open[units]) == 0 {
		x.addPage(units)
	}
	number := x.open[units][len(x.open[units])-1]
	s := &x.pages[number]
	slot := s.fresh
	if s.freed != 0 {
		slot = s.freed - 1
		s.freed = binary.LittleEndian.Uint16(x.read(s.ref(number, slot)))
	} else {
		s.fresh++
	}
	s.used++
	if s.used == s.capacity() {
		x.closePage(number)
	}
	return s.ref(number, slot)
}

// release frees a slot. If no other slot of the page is in use, it frees the page, too.
func (x *lockPages) release(ref lockRef) {
	number := ref.page()
	s := &x.pages[number]
	if s.openAt < 0 {
		x.openPage(number)
	}
	s.used--
	if s.used == 0 {
		x.closePage(number)
		x.pages[number] = lockPageState{}
		x.free = append(x.free, number)
		return
	}
	binary.LittleEndian.PutUint16(x.write(ref), s.freed)
	s.freed = uint16(uint32(ref)%(1<<lockUnitBits))/s.units + 1
}

func (x *lockPages) addPage(units int) {
	var number uint32
	if n := len(x.free); n > 0 {
		number = x.free[n-1]
		x.free = x.free[:n-1]
	} else {
		if len(x.pages) == 0 {
			x.pages = append(x.pages, lockPageState{}) // number 0 is no page
		}
		number = uint32(len(x.pages))
		x.pages = append(x.pages, lockPageState{})
	}
	x.pages[number] = lockPageState{page: new(lockPage), captures: x.captures, units: uint16(units)}
	x.openPage(number)
}

// openPage adds a page to the list in x.open for the page's slot size.
func (x *lockPages) openPage(number uint32) {
	s := &x.pages[number]
	s.openAt = int32(len(x.open[s.units]))
	x.open[s.units] = append(x.open[s.units], number)
}

// closePage removes a page from its list in x.open. The last page of that list takes its position.
func (x *lockPages) closePage(number uint32) {
	s := &x.pages[number]
	open := x.open[s.units]
	last := open[len(open)-1]
	open[s.openAt] = last
	x.pages[last].openAt = s.openAt
	x.open[s.units] = open[:len(open)-1]
	s.openAt = -1
}
