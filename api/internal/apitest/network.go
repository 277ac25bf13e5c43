package apitest

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// Serving is a server that listens on a local port.
type Serving struct {
	Addr string
	Stop context.CancelFunc
	Done chan error // receives the result of Serve when the server has stopped
}

// Serve runs the server on a free local port until the test ends.
func Serve(t *testing.T, s *Server) *Serving {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	v := &Serving{Addr: l.Addr().String(), Stop: cancel, Done: make(chan error, 1)}
	go func() { v.Done <- s.Serve(ctx, l) }()
	t.Cleanup(cancel)
	return v
}

// Raw sends text on a new connection. It returns everything that the server sends until the server closes the connection, or
// 20 s have passed.
func (v *Serving) Raw(t *testing.T, text string) string {
	t.Helper()
	conn, err := net.Dial("tcp", v.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	io.WriteString(conn, text)
	b, _ := io.ReadAll(conn)
	return string(b)
}
