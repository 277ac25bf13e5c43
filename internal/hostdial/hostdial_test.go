package hostdial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

// reply is the outcome of one lookup.
type reply struct {
	after time.Duration
	ips   string // separated by spaces
	err   error
}

var (
	errNoSuchHost   = &net.DNSError{Err: "no such host", IsNotFound: true}
	errServerFailed = &net.DNSError{Err: "server misbehaving", IsTemporary: true}
)

const oldIP, newIP = "192.0.2.1", "192.0.2.2"

// scripted returns names whose lookups get the replies in turn, and then the last one again. It needs a synctest bubble.
func scripted(t *testing.T, replies ...reply) (*Names, *atomic.Int32) {
	t.Cleanup(func() { time.Sleep(lookupTimeout) }) // the bubble fails if a lookup is still running then
	lookups := new(atomic.Int32)
	return &Names{Resolve: func(ctx context.Context, _ string) (ips []net.IPAddr, _ error) {
		r := replies[min(int(lookups.Add(1)), len(replies))-1]
		ctxtime.Sleep(ctx, r.after)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		for ip := range strings.FieldsSeq(r.ips) {
			ips = append(ips, net.IPAddr{IP: net.ParseIP(ip)})
		}
		return ips, r.err
	}}, lookups
}

// wantLookup looks up a name with a timeout of one second.
func wantLookup(t *testing.T, names *Names, want reply) {
	t.Helper()
	began := time.Now()
	addresses, err := Dialer{Names: names, Timeout: time.Second}.Addresses(t.Context(), "node:1")
	ips := strings.ReplaceAll(strings.Join(addresses, " "), ":1", "")
	if took := time.Since(began); took != want.after || ips != want.ips || !errors.Is(err, want.err) {
		t.Errorf("got %q and %v after %v, want %q and %v after %v", ips, err, took, want.ips, want.err, want.after)
	}
}

func TestLookups(t *testing.T) {
	const ms = time.Millisecond
	first := reply{ips: oldIP}
	silent := reply{after: time.Hour}
	unknown := reply{after: time.Second, err: ErrStillLookingUp}
	for name, c := range map[string]struct{ replies, want []reply }{
		"a changed address is used at once": {
			replies: []reply{first, {after: 400 * ms, ips: newIP}},
			want:    []reply{first, {after: 400 * ms, ips: newIP}},
		},
		"silent servers delay only the first caller": {
			replies: []reply{first, silent},
			want:    []reply{first, {after: 500 * ms, ips: oldIP}, first},
		},
		"a failure keeps the last answer": {
			replies: []reply{first, {err: errServerFailed}},
			want:    []reply{first, first},
		},
		"a deleted name is forgotten": {
			replies: []reply{first, {err: errNoSuchHost}, {err: errServerFailed}},
			want:    []reply{first, {err: errNoSuchHost}, {err: errServerFailed}},
		},
		"a lookup outlives its attempt": {
			replies: []reply{{after: 2500 * ms, ips: oldIP}},
			want:    []reply{unknown, unknown, {after: 500 * ms, ips: oldIP}},
		},
		"a lost query costs one attempt": {
			replies: []reply{silent, first},
			want:    []reply{unknown, first},
		},
		"an overtaken answer is dropped": {
			replies: []reply{{after: 1100 * ms, ips: oldIP}, {ips: newIP}, silent},
			want:    []reply{unknown, {ips: newIP}, {after: 500 * ms, ips: newIP}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				names, _ := scripted(t, c.replies...)
				for _, want := range c.want {
					wantLookup(t, names, want)
				}
			})
		})
	}
}

// If the servers of a search domain fail, Go reports "no such host" for a name that exists.
func TestPeersKeepTheLastAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notFound := reply{err: errNoSuchHost}
		script, _ := scripted(t, notFound, reply{ips: oldIP}, notFound, reply{ips: newIP})
		Peers.Resolve = script.Resolve
		t.Cleanup(func() {
			Peers.Resolve = nil
			Peers.names = nil
		})
		wantLookup(t, Peers, notFound)
		wantLookup(t, Peers, reply{ips: oldIP})
		wantLookup(t, Peers, reply{ips: oldIP})
		wantLookup(t, Peers, reply{ips: newIP})
	})
}

func TestPatienceLastsUntilALookupExceedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := reply{after: 700 * time.Millisecond, ips: newIP}
		names, _ := scripted(t, reply{ips: oldIP}, slow, reply{after: 5 * time.Second, ips: newIP})
		names.Patience = 900 * time.Millisecond
		wantLookup(t, names, reply{ips: oldIP})
		wantLookup(t, names, slow)
		wantLookup(t, names, reply{after: names.Patience, ips: newIP})
		time.Sleep(time.Minute)
		wantLookup(t, names, reply{after: minPatience, ips: newIP})
	})
}

func TestConcurrentCallersShareALookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := reply{after: time.Millisecond, ips: oldIP}
		names, lookups := scripted(t, answer)
		for range 100 {
			go wantLookup(t, names, answer)
		}
		time.Sleep(time.Second)
		if got := lookups.Load(); got != 1 {
			t.Errorf("lookups = %d, want 1", got)
		}
	})
}

func TestRefreshLooksUpANameOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, lookups := scripted(t, reply{ips: oldIP})
		for range 90 {
			for _, host := range []string{"node", oldIP, "fe80::1%eth0", ""} {
				names.Refresh(host)
			}
			time.Sleep(time.Second)
		}
		if got := lookups.Load(); got != 2 {
			t.Errorf("lookups = %d, want 2", got)
		}
	})
}

func TestNamesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, _ := scripted(t, reply{ips: oldIP})
		for i := range 3 * maxNames {
			names.Refresh(fmt.Sprint("node", i))
		}
		if got := len(names.names); got > maxNames {
			t.Errorf("names = %d, want at most %d", got, maxNames)
		}
	})
}

func TestIPv4IsDialedWhileIPv6Hangs(t *testing.T) {
	for _, ips := range []string{"2001:db8::1 " + oldIP, "2001:db8::1 2001:db8::2 2001:db8::3 " + oldIP} {
		synctest.Test(t, func(t *testing.T) {
			names, _ := scripted(t, reply{ips: ips})
			var gaveUp atomic.Bool
			dialer := Dialer{Names: names, Timeout: 500 * time.Millisecond}
			dialer.Connect = func(ctx context.Context, _, address string) (net.Conn, error) {
				if address == oldIP+":1" && !gaveUp.Load() {
					conn, _ := net.Pipe()
					return conn, nil
				}
				<-ctx.Done()
				gaveUp.Store(true)
				return nil, ctx.Err()
			}
			if _, err := dialer.DialContext(t.Context(), "tcp", "node:1"); err != nil {
				t.Errorf("%s: got %v, want a connection", ips, err)
			}
		})
	}
}
