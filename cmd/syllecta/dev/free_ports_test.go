package dev

import (
	"errors"
	"net"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

func TestBlocksShareNoPort(t *testing.T) {
	const firstOutgoingPort = 32_768 // of Linux; other systems begin higher
	seen := map[int]bool{}
	for block := range blockRows * blocksInRow {
		for _, offset := range []int{0, raftPortOffset, gossipPortOffset, redisPortOffset} {
			for i := range blockPorts {
				port := blockBase(block) + offset + i
				if seen[port] || port >= firstOutgoingPort {
					t.Fatalf("block %d has port %d", block, port)
				}
				seen[port] = true
			}
		}
	}
}

func TestBlockInUseIsPassedOver(t *testing.T) {
	base, reservation, err := reserveFreeBlock(3, loopback)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := reserveBlock(base, 3, loopback); !errors.Is(err, errPortInUse) {
		t.Errorf("a reserved block in which no node listens: %v", err)
	}
	taken, err := net.Listen("tcp", loopbackAddress(base+raftPortOffset+2))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	reservation.Close()
	if _, err := reserveBlock(base, 3, loopback); !errors.Is(err, errPortInUse) {
		t.Errorf("a block with a port in use: %v", err)
	}
}

func TestBlockOfATestIsPassedOver(t *testing.T) {
	base := testcluster.FreeBlock(t)
	if _, err := reserveBlock(base, 3, loopback); !errors.Is(err, errPortInUse) {
		t.Errorf("a block that a test has reserved, and in which no node listens: %v", err)
	}
	for block := range blockRows * blocksInRow {
		if blockBase(block) == base {
			return
		}
	}
	t.Errorf("the tests' block at %d is no block of dev, so the two may overlap", base)
}
