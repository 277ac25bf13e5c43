package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// balancer is a listener in memory, so that the real transport can run in the time of synctest.
type balancer struct {
	accepted chan net.Conn
	closed   sync.Once
	// Connections up to the number forgotten swallow their packets.
	dials, forgotten, open atomic.Int32
}

func (b *balancer) Accept() (net.Conn, error) {
	if conn, ok := <-b.accepted; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (b *balancer) Close() error   { b.closed.Do(func() { close(b.accepted) }); return nil }
func (b *balancer) Addr() net.Addr { return new(net.TCPAddr) }

// connect plays three kinds of address, by their last digit: 1 serves, 2 accepts and is silent, and all others swallow the dial.
func (b *balancer) connect(ctx context.Context, _, address string) (net.Conn, error) {
	silent := strings.HasSuffix(address, ".2:443")
	if !silent && !strings.HasSuffix(address, ".1:443") {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	number := b.dials.Add(1)
	client, front := net.Pipe()
	back, server := net.Pipe()
	relay := func(to, from net.Conn) {
		packets := make(chan []byte, 1000) // a pipe has no buffer, but TLS needs one
		defer close(packets)
		go func() {
			defer to.Close()
			for p := range packets {
				to.Write(p)
			}
		}()
		for {
			p := make([]byte, 4096)
			if n, err := from.Read(p); err != nil {
				return
			} else if !silent && number > b.forgotten.Load() {
				packets <- p[:n]
			}
		}
	}
	b.open.Add(1)
	go func() { relay(back, front); b.open.Add(-1) }()
	go relay(front, back)
	b.accepted <- server
	return client, nil
}

func behindBalancer(t *testing.T, http2 bool, addresses []byte, play func(*testing.T, *Client, *balancer)) {
	synctest.Test(t, func(t *testing.T) {
		b := &balancer{accepted: make(chan net.Conn)}
		server := &httptest.Server{Listener: b, EnableHTTP2: http2, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if (r.ProtoMajor == 2) != http2 {
				t.Errorf("protocol = %s, want HTTP/2: %t", r.Proto, http2)
			}
			io.Copy(io.Discard, r.Body)
			time.Sleep(time.Millisecond)
			io.WriteString(w, granted)
		})}}
		server.StartTLS()
		p := newPool(&tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs, ServerName: "example.com"})
		p.connect, p.lookup = b.connect, func(context.Context, string) (ips []net.IPAddr, _ error) {
			for _, last := range addresses {
				ips = append(ips, net.IPAddr{IP: net.IPv4(127, 0, 0, last)})
			}
			return ips, nil
		}
		c, err := New(WithServers("https://localhost"), WithAPIKey("k"), WithHTTPClient(&http.Client{Transport: p}))
		if err != nil {
			t.Fatal(err)
		}
		play(t, c, b)
		time.Sleep(time.Hour) // idle connections end
		server.Close()
	})
}

func TestBalancerForgetsItsConnections(t *testing.T) {
	t.Parallel()
	const callers = 8
	for _, http2 := range []bool{false, true} {
		for _, timeout := range []time.Duration{callTimeout, patience / 4} {
			behindBalancer(t, http2, []byte{1}, func(t *testing.T, c *Client, b *balancer) {
				renew := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					_, err := c.RenewLock(ctx, types.HeldLock{})
					return err
				}
				var all sync.WaitGroup
				for range callers {
					all.Go(func() { renew() })
				}
				all.Wait()
				b.forgotten.Store(b.dials.Load())
				began, err := time.Now(), renew()
				if timeout < patience { // this call has failed, and the next one dials
					err = renew()
				}
				if err != nil || time.Since(began) > 2*patience {
					t.Errorf("HTTP/2 %v, timeout %s: got %v after %s, want nil within %s", http2, timeout, err, time.Since(began), 2*patience)
				}
				time.Sleep(patience)
				if got, want := b.dials.Load(), b.forgotten.Load()+1; got != want {
					t.Errorf("HTTP/2 %v, timeout %s: dials = %d, want %d", http2, timeout, got, want)
				}
				if got := b.open.Load(); got != 1 {
					t.Errorf("HTTP/2 %v, timeout %s: open connections = %d, want 1", http2, timeout, got)
				}
			})
		}
	}
}

func TestAnAddressHidesNoOther(t *testing.T) {
	t.Parallel()
	for _, addresses := range [][]byte{{3, 4, 5, 1}, {2, 1}} {
		behindBalancer(t, true, addresses, func(t *testing.T, c *Client, _ *balancer) {
			began := time.Now()
			if _, err := c.RenewLock(t.Context(), types.HeldLock{}); err != nil || time.Since(began) > 2*patience {
				t.Errorf("%v: RenewLock = %v after %s, want nil within %s", addresses, err, time.Since(began), 2*patience)
			}
		})
	}
}

func TestUserAgentNamesTheRelease(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../docs/CHANGELOG.md")
	newest := regexp.MustCompile(`(?m)^## (\d\S*)`).FindSubmatch(changelog)
	if newest == nil {
		t.Fatal(errors.Join(errors.New("the changelog names no version"), err))
	}
	script(func(r *http.Request, _ []byte) (int, string) {
		if want := "syllecta-go/" + string(newest[1]); r.UserAgent() != want {
			t.Errorf("got %q, want %q", r.UserAgent(), want)
		}
		return 200, granted
	}).client(t).Claim(t.Context(), "s", "k")
}
