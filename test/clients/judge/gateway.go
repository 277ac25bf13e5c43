package judge

import (
	"bytes"
	"context"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// gateway is a proxy between one client process and the cluster. It injects faults, and records the operations that pass
// through it. The fields `addresses` and `servers` are set before the process starts. Requests change only the atomic
// fields, and the fields `fences` and `wire`.
type gateway struct {
	process   *process
	wire      wire
	addresses []*address
	servers   []*httptest.Server
	fault     atomic.Pointer[fault]
	onGrant   atomic.Pointer[func(key string)] // runs before the grant is noted and delivered
	fences    sync.Map                         // the fence of the latest grant to each holder
	lastUsed  atomic.Pointer[address]
	// follower is nil, unless the test wants the client to be redirected. It is then the one of the gateway's two addresses
	// that forwards requests to a follower. The gateway rewrites the follower's redirects, so that they lead to the
	// gateway's other address.
	follower  atomic.Pointer[address]
	redirects atomic.Int32
	sawHTTP2  atomic.Bool
}

// fault is what a gateway does to requests.
type fault struct {
	only    string        // the kind of operation that the fault hits; "" means every request
	forward bool          // the cluster gets the request, and the fault hits the response
	delay   time.Duration // of the response
	status  int           // replaces the response
	reset   bool
	hits    atomic.Int32
}

type connKey struct{}

// listen adds an address. With TLS it offers HTTP/2.
func (g *gateway) listen(secure bool) *httptest.Server {
	var plain net.ListenConfig
	// The method swallow drops packets by attaching a packet filter to the socket. Go listens with Multipath TCP by default,
	// and such sockets refuse the filter.
	plain.SetMultipathTCP(false)
	listener, err := plain.Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		panic(err) // as httptest does
	}
	server := &httptest.Server{Config: &http.Server{Handler: g}}
	a := &address{listener.(*net.TCPListener), &g.wire}
	server.Listener = a
	server.EnableHTTP2 = secure
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // faults break handshakes
	server.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if tls, ok := c.(interface{ NetConn() net.Conn }); ok {
			c = tls.NetConn()
		}
		return context.WithValue(ctx, connKey{}, c)
	}
	if secure {
		server.StartTLS()
	} else {
		server.Start()
	}
	g.addresses = append(g.addresses, a)
	g.servers = append(g.servers, server)
	return server
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	asked := now()
	from := r.Context().Value(connKey{}).(*conn)
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	g.lastUsed.Store(from.address)
	if r.ProtoMajor == 2 {
		g.sawHTTP2.Store(true)
	}
	operations := operationsOf(r, body)
	g.findFences(operations)
	f := g.fault.Load()
	if f == nil || !f.applies(operations) {
		f = &fault{forward: true}
	}
	f.hits.Add(1)

	status := f.status
	header := http.Header{}
	var response []byte
	if f.forward {
		status, header, response = g.forward(r, body, operations)
	}
	g.note(operations, asked, status, response)
	time.Sleep(f.delay)
	switch {
	case g.losesInOutage(operations):
		w.WriteHeader(http.StatusBadGateway)
	case f.reset:
		from.reset()
	case f.status != 0:
		http.Error(w, "<h1>The gateway says no</h1>", f.status)
	default:
		maps.Copy(w.Header(), header)
		w.WriteHeader(status)
		_, _ = w.Write(response) // the client may have left
	}
}

// losesInOutage reports whether the gateway must drop the response. Just before the test causes an outage, it places orders
// whose keys contain outageKeys. For such an order, losesInOutage holds the response back until the cluster has lost its
// majority, and then returns true. So the order's claim is committed, but its caller cannot find that out in time.
func (g *gateway) losesInOutage(operations []operation) bool {
	s := g.process.subject
	gone := s.cluster.imminentOutage.Load()
	isOutageOrder := func(o operation) bool { return strings.Contains(o.Key, outageKeys) }
	if gone == nil || !slices.ContainsFunc(operations, isOutageOrder) {
		return false
	}
	<-*gone
	return true
}

func (f *fault) applies(operations []operation) bool {
	for _, o := range operations {
		if o.kind == f.only {
			return true
		}
	}
	return f.only == ""
}

// forward sends a request to the cluster. It continues if the client leaves, so that the history has the request's outcome.
func (g *gateway) forward(r *http.Request, body []byte, operations []operation) (status int, header http.Header, response []byte) {
	s := g.process.subject
	from := now()
	var wait time.Duration
	for _, o := range operations {
		wait = max(wait, time.Duration(o.WaitMs)*time.Millisecond)
	}
	defer func() {
		if status >= http.StatusInternalServerError || now()-from > wait+time.Second {
			s.timeline.add(span{slow, g.process.name, from, now()})
		}
	}()
	ctx, cancel := context.WithTimeout(s.ctx, wait+5*time.Second)
	defer cancel()

	// Only the follower's address passes a redirect on to the client. At the other addresses the gateway follows the
	// redirect itself, like a load balancer that has found the new leader.
	node := s.cluster.after(0)
	send := (&http.Client{Transport: &s.cluster.transport}).Do
	follower := g.follower.Load()
	if r.Context().Value(connKey{}).(*conn).address == follower {
		// A follower redirects these writes only if it cannot reach the leader. The clients must cope with that, too.
		if r.Method == http.MethodPut || strings.HasPrefix(r.URL.Path, "/v1/record/") {
			return http.StatusTemporaryRedirect, g.redirectFrom(follower, r, http.Header{}), nil
		}
		node = s.cluster.after(1)
		send = s.cluster.transport.RoundTrip
	}
	out, err := http.NewRequestWithContext(ctx, r.Method, node+r.RequestURI, bytes.NewReader(body))
	if err != nil {
		return http.StatusBadGateway, nil, nil
	}
	for _, name := range []string{"Authorization", "Content-Type", "User-Agent"} {
		out.Header[name] = r.Header[name]
	}
	resp, err := send(out)
	if err != nil {
		return http.StatusBadGateway, nil, nil
	}
	defer resp.Body.Close()
	if response, err = io.ReadAll(resp.Body); err != nil {
		return http.StatusBadGateway, nil, nil
	}
	if resp.StatusCode == http.StatusTemporaryRedirect {
		g.redirectFrom(follower, r, resp.Header)
	}
	return resp.StatusCode, resp.Header, response
}

// redirectFrom counts a redirect, and lets its header lead to the gateway's other address. It returns that header.
func (g *gateway) redirectFrom(follower *address, r *http.Request, header http.Header) http.Header {
	g.redirects.Add(1)
	leader := g.servers[1-slices.Index(g.addresses, follower)].URL
	header.Set("Location", leader+r.RequestURI)
	header.Set("Syllecta-Leader", leader)
	return header
}

func (g *gateway) close() {
	for _, server := range g.servers {
		_ = server.Config.Close() // otherwise server.Close would wait for connections that a fault has silenced
		server.Close()
	}
}
