package pipeline

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// These constants limit the memory for large saved results that are being sent to clients. When a request asks for such a
// result, the store at first returns only the result's size, without the content. The request reserves that many bytes,
// loads the content, and keeps the reservation until the client has received the response. During that time, about two
// copies of the content are in memory.
const (
	// FreeResultBytes is the size up to which a result needs no reservation. The limit on connections already bounds the
	// memory that such small results take together.
	FreeResultBytes = eagerBodyBytes
	// All reservations together may take 1/budgetPerResultByte of the node's memory budget. They may take less if the node's
	// memory is nearly full.
	budgetPerResultByte = 16
	// minResultBytes is the lowest value for the limit on all reservations. It is enough for two batch responses of the
	// maximum size.
	minResultBytes = 2 * (MaxBatchBodyBytes + cluster.MaxCallsPerProposal*fsm.MaxHeadersBytes)
	maxResultBytes = 256 << 20
)

// resultLimit is how many bytes all requests may reserve.
func (s *Server) resultLimit() int64 {
	most := int64(maxResultBytes)
	if s.cfg.Memory != nil {
		if budget := s.cfg.Memory().Budget; budget > 0 {
			most = min(most, budget/budgetPerResultByte)
		}
	}
	return max(minResultBytes, s.bodyCapacity(most))
}

// ListingBytes is the memory to reserve for a route that does not know the size of its list before it has built the list.
// The amount depends on the maximum size of a saved body, because listing records reads each record's whole row, including
// the body.
const ListingBytes = 2 * fsm.MaxBodyBytes

// reservation is the memory that a request holds in Server.resultMemory or Server.largeMemory.
type reservation struct {
	share fsm.TenantID
	bytes int64
}

// memoryShare returns the tenant whose quota of memory the request uses. The admin has a separate quota, so that it can
// inspect a busy tenant.
func (c *Caller) memoryShare() fsm.TenantID {
	if c.principal.role == RoleTenant {
		return c.principal.tenant.ID
	}
	return adminShare
}

// Reserve waits until the request may hold that many bytes. It first frees the request's earlier reservation, because
// requests that held memory while they waited for more could deadlock.
func (c *Caller) Reserve(ctx context.Context, bytes int) *problem.Problem {
	c.Unreserve()
	if bytes <= FreeResultBytes {
		return nil
	}
	if !c.s.resultMemory.Take(ctx, c.memoryShare(), int64(bytes)) {
		return problem.Busy.New("too many large responses are being sent, and the memory for this one did not become free in time; " +
			"nothing was changed")
	}
	c.reserved = reservation{c.memoryShare(), int64(bytes)}
	return nil
}

// Unreserve frees the memory that Reserve or Route.Reserves has reserved.
func (c *Caller) Unreserve() { c.hold(0) }

// hold sets the reservation to the number of bytes that the request really uses. It never waits.
func (c *Caller) hold(bytes int) {
	if bytes <= FreeResultBytes {
		bytes = 0
	} else if c.reserved.bytes == 0 {
		c.reserved.share = c.memoryShare()
	}
	if more := int64(bytes) - c.reserved.bytes; more != 0 {
		c.s.resultMemory.Add(c.reserved.share, more)
		c.reserved.bytes += more
	}
}

// A response is written in pieces of responsePieceBytes. While other requests wait for memory, the client must read each
// piece within stalledAfter, or its connection is closed.
const (
	responsePieceBytes = 64 << 10
	stalledAfter       = 2 * time.Second
)

// writeReserved sends a response body for which memory is reserved. It ends the connection of a client that has stopped
// reading, but only if another request needs the memory.
func (x *exchange) writeReserved(body []byte) {
	memory := x.s.resultMemory
	if x.large.bytes > 0 {
		memory = x.s.largeMemory
	}
	// The error is ignored: setting the deadline fails only if there is no connection, and then no write can stall.
	watch := x.s.watchStall(memory.Wanted, func() { _ = x.conn.SetWriteDeadline(time.Now()) })
	defer watch.stop()
	for piece := range slices.Chunk(body, responsePieceBytes) {
		watch.progress()
		if _, err := x.Write(piece); err != nil {
			x.outcome = outcomeCut
			return
		}
	}
}

// MaxBatchBodyBytes limits the total size of the saved bodies in the response to a batch. Each saved result that does not
// fit is replaced by an error (a problem object). Without the limit, a few kilobytes of keys could make the node build a
// response of hundreds of megabytes.
const MaxBatchBodyBytes = 8 << 20
