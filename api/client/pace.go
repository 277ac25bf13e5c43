package client

import (
	"math/bits"
	"time"
)

// These constants tune when operations are batched: see the type pace. The clients for TypeScript and Python use the same
// rule and the same numbers.
const (
	// fewOperations is the largest number of operations that may be in flight without batching. With more operations, the
	// work that a batch saves outweighs the time that another concurrent request would save.
	fewOperations = 8
	// promptWrites is how many of the last 16 writes must have been prompt (see slowFactor) for an operation to be sent
	// without batching. One slow write is tolerated, because the latency of a disk varies.
	promptWrites = 15
	// slowFactor defines which writes count as prompt: those that take at most slowFactor times as long as the fastest
	// recent write. The writes to a lightly loaded cluster stay within that limit, even if a write has to wait for the
	// previous log entry.
	slowFactor = 2
	// fastestDecay makes the client slowly forget its fastest write: each write raises the remembered time by the fraction
	// 1/fastestDecay. That time doubles in about 700 writes, so the client adapts when a new leader is farther away.
	fastestDecay = 1024
)

// pace decides whether an operation may skip the batcher's queue, and be sent concurrently with the requests in flight. That is
// allowed while few operations are in flight and nearly all recent writes were prompt. A new client has not timed any writes
// yet, so it begins by batching.
//
// Only writes are timed. A request that replays a saved result or is refused does not wait for the Raft log. It is so fast
// that every write would look slow in comparison.
//
// The batcher's mu guards all fields.
type pace struct {
	inFlight int           // the number of unfinished operations, including those in the queue
	fastest  time.Duration // the duration of the fastest recent write
	prompt   uint16        // one bit for each of the last 16 writes, set if the write was prompt
}

// begin counts a new operation. If more than fewOperations are then in flight, it resets the count of prompt writes, so that
// operations are batched until enough writes have been prompt again.
//
// The number in flight alone would not be a good test, because all operations of a batch finish together. The first callers
// after each batch would find only few operations in flight, and would be sent on their own instead of joining the next
// batch.
func (p *pace) begin() {
	p.inFlight++
	if p.inFlight > fewOperations {
		p.resetPrompt()
	}
}

func (p *pace) end() { p.inFlight-- }

// wrote records the duration of a write, which is a request that has changed a record.
func (p *pace) wrote(took time.Duration) {
	p.fastest += p.fastest / fastestDecay
	if p.fastest == 0 || took < p.fastest {
		p.fastest = took
	}
	p.prompt <<= 1
	if took <= slowFactor*p.fastest {
		p.prompt |= 1
	}
}

// resetPrompt forgets the prompt writes, so that operations are batched again. The batcher also calls it after a failure,
// which may mean that the cluster is overloaded.
func (p *pace) resetPrompt() { p.prompt = 0 }

func (p *pace) sendsAtOnce() bool { return bits.OnesCount16(p.prompt) >= promptWrites }
