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

// preauthLimiter counts the connections whose hello has not arrived yet.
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
	if r.byHost[host]--; r.byHost[host] == 0 {
		delete(r.byHost, host)
	}
}

func hostOf(a net.Addr) string {
	host, _, _ := net.SplitHostPort(a.String())
	return host
}

// refusalLog logs once, not each time, why a host is rejected.
type refusalLog struct {
	mu   sync.Mutex
	told map[string]bool
}

// maxRefusalsTold bounds what a refusalLog remembers. When it is full, it starts over.
const maxRefusalsTold = 64

func (l *refusalLog) note(log *slog.Logger, from net.Addr, err error) {
	host, level := hostOf(from), slog.LevelWarn
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, os.ErrDeadlineExceeded) {
		level = slog.LevelDebug // probably a port check
	}
	if broken, ok := errors.AsType[*net.OpError](err); ok {
		err = broken.Err // without the ports, which differ each time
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
