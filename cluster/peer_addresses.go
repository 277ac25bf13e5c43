package cluster

import (
	"fmt"
	"maps"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

// addressBook holds the members' current addresses, and is a raft.ServerAddressProvider. It prefers the address from a
// member's hello, the message with which a node identifies itself on a new connection. The second choice is the address from
// gossip, which learns of changes late. The last choice is the address in raft's configuration. So a node may return at
// another address without an operator's help (consul #1580).
//
// mu guards the maps.
type addressBook struct {
	self    raft.ServerID
	address raft.ServerAddress // this node's own

	mu                            sync.Mutex
	learned, gossiped, configured map[raft.ServerID]raft.ServerAddress
	// shown holds the last address that gossip reported for each node. It keeps a member's address even after gossip has
	// stopped reporting that member.
	shown map[raft.ServerID]raft.ServerAddress
}

func newAddressBook(self raft.ServerID, address string) *addressBook {
	return &addressBook{self: self, address: raft.ServerAddress(address), learned: make(map[raft.ServerID]raft.ServerAddress)}
}

// maxLearned limits the addresses that are remembered from hellos. There are fewer members than that.
const maxLearned = 2 * fsm.MaxMembers

// learn notes the address in a member's hello.
func (b *addressBook) learn(h hello) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.learned[h.NodeID]; h.RaftAddr != "" && (known || len(b.learned) < maxLearned) {
		b.learned[h.NodeID] = raft.ServerAddress(h.RaftAddr)
	}
}

// update replaces the addresses from raft's configuration and from gossip. If a node's address has changed in gossip, the
// book forgets the address from that node's hello, which is older.
func (b *addressBook) update(servers []raft.Server, alive map[raft.ServerID]gossipMeta) {
	configured := make(map[raft.ServerID]raft.ServerAddress, len(servers))
	gossiped := make(map[raft.ServerID]raft.ServerAddress, len(alive))
	for _, s := range servers {
		configured[s.ID] = s.Address
	}
	for id, meta := range alive {
		if meta.RaftAddr != "" {
			gossiped[id] = raft.ServerAddress(meta.RaftAddr)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	shown := maps.Clone(gossiped)
	for id, before := range b.shown {
		at, alive := gossiped[id]
		if _, member := configured[id]; member && !alive {
			shown[id] = before
		}
		if alive && before != at {
			delete(b.learned, id)
		}
	}
	b.configured = configured
	b.gossiped = gossiped
	b.shown = shown
}

// at returns a member's id and address as "id@address"; see the function located.
func (b *addressBook) at(s raft.Server) raft.ServerAddress {
	if to, err := b.ServerAddr(s.ID); err == nil {
		return to
	}
	return located(s.ID, s.Address)
}

// ServerAddr implements raft.ServerAddressProvider.
func (b *addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if id == b.self {
		return located(id, b.address), nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, source := range []map[raft.ServerID]raft.ServerAddress{b.learned, b.gossiped, b.configured} {
		if at, ok := source[id]; ok {
			return located(id, at), nil
		}
	}
	return "", fmt.Errorf("the address of %s is not known", id)
}
