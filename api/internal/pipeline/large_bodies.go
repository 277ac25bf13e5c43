package pipeline

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// A payload above its route's Limit is large. A request reserves all the memory for it at once, because requests that each had a part
// could block each other. That memory is a pool of its own, so small webhooks, claims and results never wait for a large payload.
const (
	// largeCopies is about how many times its size a payload takes while it is verified, hashed and encoded, or masked and sent.
	largeCopies = 4
	// Reservations may take one budgetPerLargeByte-th of the memory budget. A single one may take more.
	budgetPerLargeByte, maxLargeBytes = 4, 512 << 20
	// maxLargeRequests bounds the requests that have a reservation or wait for one. One tenant gets at most half.
	maxLargeRequests = 128
	// maxLargePerAddress bounds those of them whose bodies one address has not sent to their end yet.
	maxLargePerAddress = 8
	// largeReadTimeout limits reading a large body, from the moment at which it has its memory.
	largeReadTimeout = 30 * time.Second
	// While other requests wait for memory, a sender must deliver a piece of its body within stalledAfter.
	largePieceBytes = 1 << 20
	// memoryCheckEvery is how often a request looks whether the node has got more free memory.
	memoryCheckEvery = 100 * time.Millisecond
)

// largeLimit is how many bytes all large payloads may reserve.
func (s *Server) largeLimit() int64 {
	most := int64(maxLargeBytes)
	if s.cfg.Memory != nil {
		if budget := s.cfg.Memory().Budget; budget > 0 {
			most = min(most, budget/budgetPerLargeByte)
		}
	}
	return s.bodyRoom(most/bodyCopies) * bodyCopies
}

// reserveLarge waits until the request may hold a payload of that size. It keeps the memory until it ends.
func (req *Request) reserveLarge(ctx context.Context, share fsm.TenantID, size int) *problem.Problem {
	s, bytes := req.s, int64(size)*largeCopies
	if s.largeRequests.Add(share, 1) {
		if !s.largeMemory.Take(ctx, share, bytes) {
			s.largeRequests.Remove(share, 1)
		} else if req.large = (reservation{share, bytes}); s.awaitFreeMemory(ctx, bytes) {
			return nil
		}
	}
	req.ReleaseLarge()
	req.err = ctx.Err() // a client that has left is no fault of the node
	return problem.Busy.New("a payload of up to %d bytes needs %d bytes of the node's memory, which did not become free in time; "+
		"nothing was changed", size, bytes)
}

// ReserveLarge waits until the request may hold a large payload of that size, in place of what it has reserved for its response.
func (req *Request) ReserveLarge(ctx context.Context, size int) *problem.Problem {
	req.Unreserve() // other responses must not wait while this one does
	return req.reserveLarge(ctx, req.memoryShare(), size)
}

// ReleaseLarge frees the memory of a large payload before the request ends.
func (req *Request) ReleaseLarge() {
	if req.large.bytes > 0 {
		req.s.largeMemory.Add(req.large.share, -req.large.bytes)
		req.s.largeRequests.Remove(req.large.share, 1)
		req.large = reservation{}
	}
}

// awaitFreeMemory reports whether that many bytes fit into the memory budget before ctx ends. The pool alone does not ensure that,
// because it admits a single reservation of any size.
func (s *Server) awaitFreeMemory(ctx context.Context, bytes int64) bool {
	for first := true; s.cfg.Memory != nil; first = false {
		switch m := s.cfg.Memory(); {
		case m.Budget == 0 || m.Used+bytes <= m.Budget:
			return true
		case bytes > m.Budget:
			return false
		case first:
			runtime.GC() // Used dates from the last collection, and may include the previous large payload
		}
		if !ctxtime.Sleep(ctx, memoryCheckEvery) {
			return false
		}
	}
	return true
}

// bodyLimit is the size of the largest body of this request.
func (x *exchange) bodyLimit() int64 {
	if x.route.Ingress && x.route.Limit > 0 {
		return x.ingress().MaxBodyBytes()
	}
	return x.route.Limit
}

// readLargeBody reads a body that may be large. Its beginning comes from counted, like any other body, so a client that only
// declares a length reserves nothing. The rest comes from the connection's own reader, once it has its memory.
func (x *exchange) readLargeBody(counted, own io.Reader, limit int64) (*problem.Problem, error) {
	size, start := int(x.r.ContentLength), int64(smallAnonymousBytes)
	if size < 0 {
		size, start = int(limit), x.route.Limit+1
	}
	var err error
	x.body, err = io.ReadAll(io.LimitReader(counted, start))
	if x.bodyBytes = len(x.body); err != nil || x.r.ContentLength < 0 && int64(len(x.body)) < start {
		return nil, err
	}
	// The time in the queue is not the sender's. Setting a deadline fails only without a connection, where nothing stalls.
	_ = x.conn.SetReadDeadline(time.Now().Add(x.s.cfg.RequestTimeout + readTimeout))
	ctx, cancel := context.WithTimeout(x.r.Context(), x.s.cfg.RequestTimeout)
	defer cancel()
	share, p := x.ingress().Addressee(ctx)
	if p != nil { // a sender that is still writing would see a broken connection instead of the problem
		_, err = io.Copy(io.Discard, http.MaxBytesReader(x.ResponseWriter, io.NopCloser(own), int64(size-len(x.body))))
		if err != nil {
			return nil, err
		}
		return p, nil
	}
	// A forwarded request counts for the node that sends it, because its ticket can be verified only after the body.
	address := x.clientAddr()
	if !x.s.largeSenders.Take(address, maxLargePerAddress) {
		return problem.Busy.New("%d large webhooks from this address are being read; nothing was changed", maxLargePerAddress), nil
	}
	defer x.s.largeSenders.Release(address)
	if p := x.reserveLarge(ctx, share, size); p != nil {
		return p, nil
	}
	return nil, x.readRest(own, size)
}

// readRest reads to the end of a body of at most size bytes. It ends the connection of a slow sender, but only if another request
// needs the memory.
func (x *exchange) readRest(body io.Reader, size int) error {
	_ = x.conn.SetReadDeadline(time.Now().Add(largeReadTimeout))
	watch := x.s.watchStall(x.s.largeMemory.Wanted, func() { _ = x.conn.SetReadDeadline(time.Now()) })
	defer watch.stop()
	x.body = append(make([]byte, 0, size+1), x.body...)
	for due := 0; len(x.body) <= size; {
		if len(x.body) >= due {
			due = len(x.body) + largePieceBytes
			watch.progress()
		}
		n, err := body.Read(x.body[len(x.body):cap(x.body)])
		x.body = x.body[:len(x.body)+n]
		if err == io.EOF && len(x.body) <= size {
			return nil
		}
		if err != nil && err != io.EOF {
			return err
		}
	}
	return &http.MaxBytesError{Limit: int64(size)}
}
