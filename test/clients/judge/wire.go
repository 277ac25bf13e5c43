package judge

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// wire tracks the connections of one process. It counts them, and can reset them or make them drop all traffic (see
// conn.forget). mu guards all fields.
type wire struct {
	mu                       sync.Mutex
	open                     map[*conn]bool
	dials                    []moment // the times of the dials in the last second, oldest first
	mostOpen, dialsPerSecond int
}

// address is a listener whose connections belong to a wire.
type address struct {
	*net.TCPListener
	wire *wire
}

func (a *address) Accept() (net.Conn, error) {
	tcp, err := a.AcceptTCP()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: tcp, address: a}
	w := a.wire
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open[c] = true
	w.dials = append(w.dials, now())
	for len(w.dials) > 0 && w.dials[0] < now()-time.Second {
		w.dials = w.dials[1:]
	}
	w.mostOpen = max(w.mostOpen, len(w.open))
	w.dialsPerSecond = max(w.dialsPerSecond, len(w.dials))
	return c, nil
}

// each calls f for every open connection of the address `at`, or of all addresses if `at` is nil. It returns the number of
// those connections.
func (w *wire) each(at *address, f func(*conn)) int {
	var found []*conn
	w.mu.Lock()
	for c := range w.open {
		if at == nil || c.address == at {
			found = append(found, c)
		}
	}
	w.mu.Unlock()
	for _, c := range found {
		f(c)
	}
	return len(found)
}

// conn is a connection from a client.
type conn struct {
	net.Conn
	address   *address
	forgotten atomic.Bool
}

// forget makes the connection swallow all bytes in both directions, until the client closes it.
func (c *conn) forget() { c.forgotten.Store(true) }

func (c *conn) reset() {
	_ = c.Conn.(*net.TCPConn).SetLinger(0) // it may be closed already
	_ = c.Close()
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if !c.forgotten.Load() {
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
}

func (c *conn) Write(b []byte) (int, error) {
	if c.forgotten.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *conn) Close() error {
	w := c.address.wire
	w.mu.Lock()
	delete(w.open, c)
	w.mu.Unlock()
	return c.Conn.Close()
}
