package recordapi

import (
	"github.com/syllecta/syllecta/api/internal/limiter"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/fsm"
)

// The tests that need a whole server are in package recordapi_test, because apitest imports this package.

const LocksPath = locksPath

var ReadLockOps, ResendOf = readLockOps, resendOf

func PartRoute(kind int) (method, path string) {
	return partRoutes[kind].method, partRoutes[kind].path
}

func (a *API) PerKey() *limiter.Buckets[[32]byte] { return a.perKey }

// LimitTo gives every API key that many claims per second.
func (a *API) LimitTo(perSecond int) { a.requestRate = func(*fsm.Tenant) int { return perSecond } }

func (l *LockSession) Conn() *pipeline.Conn { return l.conn }
