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

// gateway stands between one process and the cluster.
type gateway struct {
	process   *process
	wire      wire
	addresses []*address
	servers   []*httptest.Server
	fault     atomic.Pointer[fault]
	onGrant   atomic.Pointer[func(key string)] // runs before the grant is noted and delivered
	fences    sync.Map                         // by token
	lastUsed  atomic.Pointer[address]
	follower  atomic.Pointer[address] // leads to a follower, whose redirects point at the other address
	redirects atomic.Int32
	sawHTTP2  atomic.Bool
}

// fault is what a gateway does to requests.
type fault struct {
	only    string        // a kind of operation; "" is any request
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
	plain.SetMultipathTCP(false) // Go's default, whose sockets refuse the filter that swallows packets
	listener, err := plain.Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		panic(err) // as httptest does
	}
	server := &httptest.Server{Config: &http.Server{Handler: g}}
	a := &address{listener.(*net.TCPListener), &g.wire}
	server.Listener, server.EnableHTTP2 = a, secure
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
	g.addresses, g.servers = append(g.addresses, a), append(g.servers, server)
	return server
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	asked, from := now(), r.Context().Value(connKey{}).(*conn)
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	g.lastUsed.Store(from.address)
	if r.ProtoMajor == 2 {
		g.sawHTTP2.Store(true)
	}
	operations := operationsOf(r, body)
	f := g.fault.Load()
	if f == nil || !f.applies(operations) {
		f = &fault{forward: true}
	}
	f.hits.Add(1)
	status, header, response := f.status, http.Header{}, []byte(nil)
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

// losesInOutage holds back the response for an order of an outage until the majority is gone. The order's claim is then committed,
// and its caller cannot find that out in time.
func (g *gateway) losesInOutage(operations []operation) bool {
	s := g.process.subject
	gone := s.cluster.brink.Load()
	if gone == nil || !slices.ContainsFunc(operations, func(o operation) bool { return strings.Contains(o.Key, outageKeys) }) {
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

// forward does not end with the client's request, so that the history has what came of it.
func (g *gateway) forward(r *http.Request, body []byte, operations []operation) (status int, header http.Header, response []byte) {
	s, from, wait := g.process.subject, now(), time.Duration(0)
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
	// Only the follower's address passes a redirect on. The others follow it, as a balancer that has found the new leader.
	node, send, follower := s.cluster.after(0), (&http.Client{Transport: &s.cluster.transport}).Do, g.follower.Load()
	if r.Context().Value(connKey{}).(*conn).address == follower {
		node, send = s.cluster.after(1), s.cluster.transport.RoundTrip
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
		g.redirects.Add(1)
		leader := g.servers[1-slices.Index(g.addresses, follower)].URL
		resp.Header.Set("Location", leader+r.RequestURI)
		resp.Header.Set("Syllecta-Leader", leader)
	}
	return resp.StatusCode, resp.Header, response
}

func (g *gateway) close() {
	for _, server := range g.servers {
		_ = server.Config.Close() // or Close would wait for forgotten connections
		server.Close()
	}
}
