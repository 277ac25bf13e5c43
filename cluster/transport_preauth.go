package cluster

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
)

// preauthLimiter counts the connections whose other end has not yet sent its hello, the message with which a node identifies
// itself. mu guards the counts, and total is always the sum of byHost.
type preauthLimiter struct {
	mu     sync.Mutex
	total  int
	byHost map[string]int
}

// enter reports whether one more connection from this host is allowed, and counts it.
func (r *preauthLimiter) enter(from net.Addr) bool {
	host := hostOf(from)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.total >= maxUnknownConns || r.byHost[host] >= maxUnknownFromHost {
		return false
	}
	if r.byHost == nil {
		r.byHost = make(map[string]int)
	}
	r.total++
	r.byHost[host]++
	return true
}

func (r *preauthLimiter) leave(from net.Addr) {
	host := hostOf(from)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total--
	r.byHost[host]--
	if r.byHost[host] == 0 {
		delete(r.byHost, host)
	}
}

func hostOf(a net.Addr) string {
	host, _, _ := net.SplitHostPort(a.String())
	return host
}

// refusalLog logs why connections were rejected, but only once for each host and reason. mu guards the field told.
type refusalLog struct {
	mu   sync.Mutex
	told map[string]bool
}

// maxRefusalsTold limits how many reasons a refusalLog remembers. When it is full, it starts over.
const maxRefusalsTold = 64

func (l *refusalLog) note(log *slog.Logger, from net.Addr, err error) {
	host := hostOf(from)
	level := slog.LevelWarn
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, os.ErrDeadlineExceeded) {
		level = slog.LevelDebug // probably a port check
	}
	if broken, ok := errors.AsType[*net.OpError](err); ok {
		// The text of a net.OpError includes port numbers, which differ for each connection. Keep only the cause, so that a
		// repeated reason is recognised.
		err = broken.Err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	told := host + " " + err.Error()
	if l.told[told] {
		return
	}
	if l.told == nil || len(l.told) == maxRefusalsTold {
		l.told = make(map[string]bool)
	}
	l.told[told] = true
	log.Log(context.Background(), level, "rejected a connection from another node", "from", host, "reason", err)
}
