package pipeline

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// The node tells the size of a large result without its content. The request reserves that many bytes, loads the content, and
// keeps the reservation until the client has taken the response. Meanwhile the content is in memory about twice.
const (
	// FreeResultBytes need no reservation: the number of connections bounds them.
	FreeResultBytes = eagerBodyBytes
	// Reservations may take one budgetPerResultByte-th of the memory budget, and less if the node is nearly full.
	// minResultBytes lets two of the largest batches through.
	budgetPerResultByte            = 16
	minResultBytes, maxResultBytes = 2 * (MaxBatchBodyBytes + cluster.MaxCallsPerProposal*fsm.MaxHeadersBytes), 256 << 20
)

// resultLimit is how many bytes all requests may reserve.
func (s *Server) resultLimit() int64 {
	most := int64(maxResultBytes)
	if s.cfg.Memory != nil {
		if budget := s.cfg.Memory().Budget; budget > 0 {
			most = min(most, budget/budgetPerResultByte)
		}
	}
	return max(minResultBytes, s.bodyRoom(most))
}

// ListingBytes is what a route reserves if it learns the size of its list only by building it. A listing of records passes whole rows.
const ListingBytes = 2 * fsm.MaxBodyBytes

// reservation is what a request holds of the resultMemory.
type reservation struct {
	share fsm.TenantID
	bytes int64
}

// memoryShare is the tenant of the API key. The admin has a share of its own, so that it can look at a tenant that is busy.
func (c *Caller) memoryShare() fsm.TenantID {
	if c.principal.role == RoleTenant {
		return c.principal.tenant.ID
	}
	return adminShare
}

// Reserve waits until the request may hold that many bytes. They replace its earlier reservation: requests that held memory while
// they waited for more could block each other.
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

// Unreserve frees what Reserve, or the route, has reserved.
func (c *Caller) Unreserve() { c.hold(0) }

// hold sets the reservation to what the request really holds, without waiting.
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

// While other requests wait for memory, a client must take a piece of its response within stalledAfter.
const responsePieceBytes, stalledAfter = 64 << 10, 2 * time.Second

// writeReserved sends a body that holds a reservation. It ends the connection of a client that has stopped reading, but only if
// another request needs the memory.
func (x *exchange) writeReserved(body []byte) {
	memory := x.s.resultMemory
	if x.large.bytes > 0 {
		memory = x.s.largeMemory
	}
	// Setting the deadline fails only without a connection, where nothing stalls.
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

// MaxBatchBodyBytes bounds the saved bodies in the response to a batch. A saved result that does not fit is refused in its
// place, so that a few kilobytes of keys cannot make the node build a response of hundreds of megabytes.
const MaxBatchBodyBytes = 8 << 20
