package server

import (
	"log/slog"
	"sync"
)

// reloads read a node's certificates, keys and tokens again, whether or not their files seem changed. Each logs its own result.
type reloads struct {
	mu  sync.Mutex
	all []func()
}

func (r *reloads) add(reload func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, reload)
}

func (r *reloads) run(log *slog.Logger) {
	r.mu.Lock()
	defer r.mu.Unlock()
	log.Info("got SIGHUP; reloading certificates, keys and tokens; settings need a restart")
	for _, reload := range r.all {
		reload()
	}
}
