package dev

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"syscall"
)

// With --port 0, `syllecta dev` chooses a block of ports. The block's first port is called its base. HTTP gets blockPorts
// consecutive ports, beginning at the base. Raft, gossip and Redis each get the same number of ports, at a fixed offset
// from the base. No two blocks share a port.
//
// All blocks lie below the ephemeral ports, which systems assign to outgoing connections. So a killed node finds its ports
// still free when it restarts.
const (
	firstBlockPort = 10_000
	blockPorts     = 10
	blocksInRow    = raftPortOffset / blockPorts
	rowPorts       = redisPortOffset + redisPorts
	blockRows      = 56
)

func blockBase(block int) int {
	return firstBlockPort + block/blocksInRow*rowPorts + block%blocksInRow*blockPorts
}

// reserveFreeBlock finds a block that has free ports for `count` nodes, reserves it, and returns its base. Until the
// reservation is closed, no other `syllecta dev` process chooses the block, even while no node listens on its ports.
func reserveFreeBlock(count int, bind string) (base int, reservation io.Closer, err error) {
	for _, block := range rand.Perm(blockRows * blocksInRow) {
		base = blockBase(block)
		reservation, err = reserveBlock(base, count, bind)
		if !errors.Is(err, errPortInUse) {
			return base, reservation, err
		}
	}
	lastPort := firstBlockPort + blockRows*rowPorts - 1
	return 0, nil, fmt.Errorf("not enough free ports from %d to %d; choose a base port with --port", firstBlockPort, lastPort)
}

// reserveBlock reserves a block by listening for UDP on the block's base port. Only one process can listen there, so the
// socket works as a lock. It is not in the nodes' way, because no node needs that UDP port. reserveBlock returns
// errPortInUse if the block is reserved already, or if one of the ports that the nodes need is in use.
func reserveBlock(base, count int, bind string) (io.Closer, error) {
	reservation, err := net.ListenPacket("udp", loopbackAddress(base))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, errPortInUse
	}
	if err != nil {
		return nil, fmt.Errorf("reserving port %d: %w", base, err)
	}
	nodes := planNodes(count, base, bind)
	err = checkPorts(nodes)
	if err == nil && (chooseRedisPorts(nodes) != nil || nodes[count-1].redis >= base+redisPortOffset+blockPorts) {
		err = errPortInUse
	}
	if err != nil {
		reservation.Close()
		return nil, err
	}
	return reservation, nil
}
