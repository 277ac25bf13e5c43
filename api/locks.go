package api

import (
	"context"
	"net"

	"github.com/syllecta/syllecta/api/internal/recordapi"
)

// GuardListener wraps the listener of the Redis-compatible endpoint, so that it has the same TLS and the same connection
// limits as the HTTP API. The endpoint's connections are counted separately, so that they cannot shut out HTTP clients.
func (s *Server) GuardListener(l net.Listener) net.Listener { return s.pipeline.GuardListener(l) }

// NewLockSession returns the session of a connection that a listener from GuardListener has accepted. The caller must close
// the session.
//
// The session's operations are cancelled when ctx ends. Operations that arrive on several connections at once are combined,
// and one session applies them all. So ctx must be the listener's context, not the connection's.
func (s *Server) NewLockSession(ctx context.Context, c net.Conn) *LockSession {
	return s.records.NewLockSession(ctx, c)
}

// LockSession serves one connection of the Redis-compatible endpoint, on one goroutine.
type LockSession = recordapi.LockSession

// LockOp is one operation on a lock. As in Redis, the lock's value identifies its holder.
type LockOp = recordapi.LockOp

// LockResult is the result of a LockOp.
type LockResult = recordapi.LockResult

// LockProblem is an error of a lock operation. It has the fields code and detail of the HTTP API's error response.
type LockProblem = recordapi.LockProblem

// LockAction is what a client of the Redis-compatible endpoint does to a lock. Nodes send these numbers to each other.
type LockAction = recordapi.LockAction

// The values of LockAction.
const (
	LockAcquire  = recordapi.LockAcquire
	LockRelease  = recordapi.LockRelease
	LockExtend   = recordapi.LockExtend
	LockExtendBy = recordapi.LockExtendBy
	LockDelete   = recordapi.LockDelete
	LockRead     = recordapi.LockRead
)

// LockBatch returns how many operations, counted from the start of ops, can go into one log entry.
func LockBatch(ops []LockOp) int { return recordapi.LockBatch(ops) }
