package limiter

import (
	"net/netip"
	"sync"
)

// AddressPlaces counts the requests of each client address. The zero value is ready for use.
type AddressPlaces struct {
	mu    sync.Mutex
	taken map[netip.Addr]int // without those that have none
}

// Take counts a request, unless the address has most already.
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

// Release gives back the place of a request.
func (p *AddressPlaces) Release(address netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken[address]--; p.taken[address] == 0 {
		delete(p.taken, address)
	}
}
