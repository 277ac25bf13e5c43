package server

import (
	"log/slog"
	"sync"
)

// reloads has the functions that SIGHUP calls. They read a node's certificates, keys and tokens again, even if the files
// seem unchanged. Each function logs its own result.
//
// mu guards the field all. It is held while the functions run, so they must not call the method add.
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
	log.Info("received SIGHUP; reloading certificates, keys and tokens; other settings require a restart")
	for _, reload := range r.all {
		reload()
	}
}
