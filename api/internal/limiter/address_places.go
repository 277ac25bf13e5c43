package limiter

import (
	"net/netip"
	"sync"
)

// AddressPlaces counts the slots that each client address holds. A slot is the permission for one concurrent request. The
// zero value is ready for use, and AddressPlaces is safe for concurrent use.
type AddressPlaces struct {
	mu    sync.Mutex
	taken map[netip.Addr]int // guarded by mu; an address without slots has no entry
}

// Take gives the address a slot. It returns false if the address already holds as many slots as the parameter `most` allows.
func (p *AddressPlaces) Take(address netip.Addr, most int) (ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken[address] >= most {
		return false
	}
	if p.taken == nil {
		p.taken = make(map[netip.Addr]int)
	}
	p.taken[address]++
	return true
}

// Release frees a slot that Take has given.
func (p *AddressPlaces) Release(address netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken[address]--
	if p.taken[address] == 0 {
		delete(p.taken, address)
	}
}
