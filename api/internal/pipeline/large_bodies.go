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

// Each route has a Limit on the size of a body, but a webhook's payload may be allowed to exceed it. Such a payload counts
// as large.
//
// A request reserves all the memory for a large payload at once, because requests could deadlock if each held only a part of
// the memory that it needs. That memory comes from a separate pool, so small webhooks, claims and results never wait for a
// large payload.
const (
	// largeCopies is the memory that a payload needs, as an approximate multiple of its size. The copies are made while the
	// payload is verified, hashed and encoded, or while it is masked and sent.
	largeCopies = 4
	// All reservations together may take 1/budgetPerLargeByte of the node's memory budget, and at most maxLargeBytes. A
	// reservation may exceed these limits if it is the only one in the pool.
	budgetPerLargeByte = 4
	maxLargeBytes      = 512 << 20
	// maxLargeRequests bounds the requests that have a reservation or wait for one. One tenant gets at most half.
	maxLargeRequests = 128
	// maxLargePerAddress limits how many large bodies one address may be sending at a time.
	maxLargePerAddress = 8
	// largeReadTimeout limits reading a large body, from the moment at which it has its memory.
	largeReadTimeout = 30 * time.Second
	// While other requests wait for memory, the sender of a large body must deliver at least largePieceBytes in each period
	// of stalledAfter.
	largePieceBytes = 1 << 20
	// memoryCheckEvery is how often a waiting request checks the node's free memory.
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
	return s.bodyCapacity(most/bodyCopies) * bodyCopies
}

// reserveLarge waits until it has reserved the memory for a payload of that size. The request keeps the memory until the
// request ends.
func (req *Request) reserveLarge(ctx context.Context, share fsm.TenantID, size int) *problem.Problem {
	bytes := int64(size) * largeCopies
	if req.takeLarge(ctx, share, bytes) && req.s.awaitFreeMemory(ctx, bytes) {
		return nil
	}
	req.ReleaseLarge()
	req.err = ctx.Err() // if the client has left, the request is then counted as caller_gone
	return problem.Busy.New("a payload of up to %d bytes needs %d bytes of the node's memory, which did not become free in time; "+
		"nothing was changed", size, bytes)
}

// takeLarge takes a slot from largeRequests, and then waits until it gets the given number of bytes from largeMemory. If it
// returns false, it holds neither the slot nor the memory.
func (req *Request) takeLarge(ctx context.Context, share fsm.TenantID, bytes int64) bool {
	if !req.s.largeRequests.Add(share, 1) {
		return false
	}
	if !req.s.largeMemory.Take(ctx, share, bytes) {
		req.s.largeRequests.Remove(share, 1)
		return false
	}
	req.large = reservation{share, bytes}
	return true
}

// ReserveLarge waits until the request may hold a large payload of that size. It first frees the memory that is reserved for
// the response.
func (req *Request) ReserveLarge(ctx context.Context, size int) *problem.Problem {
	req.Unreserve() // other responses must not wait for that memory meanwhile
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

// awaitFreeMemory waits until that many more bytes fit into the node's memory budget, and reports whether they did before
// ctx ended. A reservation in the pool does not ensure that they fit, because an empty pool admits a reservation of any
// size.
func (s *Server) awaitFreeMemory(ctx context.Context, bytes int64) bool {
	for first := true; s.cfg.Memory != nil; first = false {
		switch m := s.cfg.Memory(); {
		case m.Budget == 0 || m.Used+bytes <= m.Budget:
			return true
		case bytes > m.Budget:
			return false
		case first:
			// m.Used dates from the last garbage collection, so it may still include the previous large payload. Collect
			// again.
			runtime.GC()
		}
		if !ctxtime.Sleep(ctx, memoryCheckEvery) {
			return false
		}
	}
	return true
}

// bodyLimit returns the largest body size that this request may have.
func (x *exchange) bodyLimit() int64 {
	if x.route.Ingress && x.route.Limit > 0 {
		return x.ingress().MaxBodyBytes()
	}
	return x.route.Limit
}

// readLargeBody reads a body that may be large, in three steps. First it reads the beginning from the reader `counted`,
// under the limits that apply to any other body. Then it reserves memory for the whole body. Finally it reads the rest from
// `uncounted`, which is the connection's own reader.
//
// Because the beginning is read first, a client that only declares a large length, and sends nothing, gets no reservation.
func (x *exchange) readLargeBody(counted, uncounted io.Reader, limit int64) (*problem.Problem, error) {
	size := int(x.r.ContentLength)
	start := int64(smallAnonymousBytes)
	if size < 0 {
		size = int(limit)
		start = x.route.Limit + 1
	}
	var err error
	x.body, err = io.ReadAll(io.LimitReader(counted, start))
	x.bodyBytes = len(x.body)
	if err != nil {
		return nil, err
	}
	if x.r.ContentLength < 0 && int64(len(x.body)) < start {
		return nil, nil // the body has ended within the route's Limit
	}

	// Extend the read deadline, because the time spent waiting for memory is not the sender's fault. The error can be
	// ignored: setting a deadline fails only if there is no connection, and then no read can stall.
	_ = x.conn.SetReadDeadline(time.Now().Add(x.s.cfg.RequestTimeout + readTimeout))
	ctx, cancel := context.WithTimeout(x.r.Context(), x.s.cfg.RequestTimeout)
	defer cancel()
	share, p := x.ingress().Addressee(ctx)
	if p != nil {
		// Read and discard the rest of the body. Otherwise a sender that is still writing would see a broken connection
		// instead of the error response.
		rest := http.MaxBytesReader(x.ResponseWriter, io.NopCloser(uncounted), int64(size-len(x.body)))
		_, err = io.Copy(io.Discard, rest)
		if err != nil {
			return nil, err
		}
		return p, nil
	}

	// Limit the number of large bodies from one address. A request that another node has forwarded counts towards the
	// address of that node, not that of the original sender. The reason is that the proof of forwarding, a signed ticket in
	// the URL, can be verified only after the body has been read.
	address := x.clientAddr()
	if !x.s.largeSenders.Take(address, maxLargePerAddress) {
		return problem.Busy.New("the node is already receiving %d large webhooks from this address; nothing was changed",
			maxLargePerAddress), nil
	}
	defer x.s.largeSenders.Release(address)
	if p := x.reserveLarge(ctx, share, size); p != nil {
		return p, nil
	}
	return nil, x.readRest(uncounted, size)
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
