package hostdial

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// minPatience is the least time that a lookup may take before the last answer is used.
	minPatience = 500 * time.Millisecond
	// askAgainAfter is the age at which a running lookup is no longer shared. The resolver would repeat a lost query only after
	// five seconds.
	askAgainAfter = time.Second
	// lookupTimeout ends a lookup. Together with askAgainAfter, it limits the concurrent lookups of one name.
	lookupTimeout = 30 * time.Second
	// refreshAfter is the shortest time between two lookups by Refresh.
	refreshAfter = time.Minute
	maxNames     = 256
)

// ErrStillLookingUp means that a name has no known address yet. Its lookup continues, so a later attempt may succeed.
var ErrStillLookingUp = errors.New("the name servers have not responded yet")

// Names looks up host names, and remembers the last answer for each. The zero value uses the system's resolver.
type Names struct {
	// Resolve replaces the system's resolver.
	Resolve func(ctx context.Context, host string) ([]net.IPAddr, error)
	// Patience lengthens the wait for a new answer, unless the previous lookup has taken even longer. Set it if a connection to
	// an outdated address could succeed, and would then stay in use.
	Patience time.Duration

	// keepsMissing keeps the last answer even if a lookup returns "no such host". Go also reports that for a name that exists,
	// if the servers of a search domain fail. A client must not set it, or it would keep sending its API key to the address of a
	// deleted name.
	keepsMissing bool

	mu    sync.Mutex // guards names and their fields
	names map[string]*name
}

// Peers has the names of the other nodes. Raft, gossip and forwarding share it, so that an answer to one of them serves all.
var Peers = &Names{keepsMissing: true}

// name is what is known about one host name.
type name struct {
	ips     []net.IPAddr  // the last answer; never modified
	err     error         // of the last lookup
	current time.Time     // when the lookup began that gave the last answer
	asked   time.Time     // when the newest lookup began
	took    time.Duration // of the last lookup
	wait    *wait         // nil unless a lookup has begun since the last one ended
}

// wait lasts from the start of a lookup until any lookup of that name ends.
type wait struct {
	began time.Time
	over  chan struct{}
}

// Lookup returns the addresses of a host, which the caller must not modify. If the name servers are slow or fail, it returns
// their last answer. Without such an answer, it waits until ctx ends, and then returns ErrStillLookingUp in a *net.DNSError.
func (s *Names) Lookup(ctx context.Context, host string) ([]net.IPAddr, error) {
	s.mu.Lock()
	n := s.entry(host)
	if n.wait == nil || time.Since(n.asked) >= askAgainAfter {
		s.ask(host, n)
	}
	over := n.wait.over
	var overdue <-chan time.Time
	if len(n.ips) > 0 {
		overdue = time.After(s.patienceWith(n) - time.Since(n.wait.began))
	}
	s.mu.Unlock()

	ended := false
	select {
	case <-over:
		ended = true
	case <-overdue:
	case <-ctx.Done():
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(n.ips) > 0:
		return n.ips, nil
	case ended:
		return nil, n.err
	default:
		return nil, &net.DNSError{Name: host, Err: ErrStillLookingUp.Error(), UnwrapErr: ErrStillLookingUp, IsTimeout: true}
	}
}

// patienceWith returns how long a lookup of the name may take before the last answer is used. The caller holds mu.
func (s *Names) patienceWith(n *name) time.Duration {
	if n.took > s.Patience {
		return minPatience
	}
	return max(s.Patience, minPatience)
}

// Refresh looks up a host in the background, unless that was done recently. Call it for a host that may be needed later, so
// that an answer exists if the name servers fail meanwhile.
func (s *Names) Refresh(host string) {
	if !isName(host) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.entry(host); time.Since(n.asked) >= refreshAfter {
		s.ask(host, n)
	}
}

// entry returns the entry of a host, and creates it if needed. The caller holds mu.
func (s *Names) entry(host string) *name {
	if n := s.names[host]; n != nil {
		return n
	}
	if s.names == nil || len(s.names) >= maxNames { // the names of a cluster never reach the limit
		s.names = make(map[string]*name)
	}
	s.names[host] = new(name)
	return s.names[host]
}

// ask starts a lookup. No caller can cancel it, because its answer is also for later callers. The caller holds mu.
func (s *Names) ask(host string, n *name) {
	began := time.Now()
	n.asked = began
	if n.wait == nil {
		n.wait = &wait{began: began, over: make(chan struct{})}
	}
	go func() {
		ips, err := s.resolve(host)
		s.mu.Lock()
		defer s.mu.Unlock()
		n.record(began, ips, err, s.isAnswer(err))
	}()
}

func (s *Names) resolve(host string) ([]net.IPAddr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	resolve := s.Resolve
	if resolve == nil {
		resolve = System
	}
	ips, err := resolve(ctx, host)
	if err == nil && len(ips) == 0 {
		return nil, &net.DNSError{Name: host, Err: "no address", IsNotFound: true}
	}
	return ips, err
}

// System asks the system's resolver. It uses a copy of net.DefaultResolver, which would merge a second lookup into the first.
func System(ctx context.Context, host string) ([]net.IPAddr, error) {
	resolver := new(net.Resolver)
	if shared := net.DefaultResolver; shared != nil {
		resolver = &net.Resolver{PreferGo: shared.PreferGo, StrictErrors: shared.StrictErrors, Dial: shared.Dial}
	}
	return resolver.LookupIPAddr(ctx, host)
}

// isAnswer reports whether a lookup that ended with err replaces the last answer.
func (s *Names) isAnswer(err error) bool {
	if dnsErr, ok := errors.AsType[*net.DNSError](err); ok && dnsErr.IsNotFound {
		return !s.keepsMissing
	}
	return err == nil
}

// record stores the outcome of a lookup, unless a newer lookup has overtaken it.
func (n *name) record(began time.Time, ips []net.IPAddr, err error, answered bool) {
	if began.Before(n.current) {
		return
	}
	n.err = err
	n.took = time.Since(began)
	if answered {
		n.ips = ips
		n.current = began
	}
	if n.wait != nil {
		close(n.wait.over)
		n.wait = nil
	}
}
