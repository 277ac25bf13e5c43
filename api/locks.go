package api

import (
	"context"
	"net"

	"github.com/syllecta/syllecta/api/internal/recordapi"
)

// GuardListener gives the lock listener the TLS and the connection limits of the HTTP API. Its connections are counted apart, so that
// they cannot shut out HTTP clients.
func (s *Server) GuardListener(l net.Listener) net.Listener { return s.pipeline.GuardListener(l) }

// NewLockSession returns the session of a connection from GuardListener. Its work is cancelled when ctx ends. The caller closes it.
// Sessions serve operations for each other, so ctx must be that of the listener, not of the connection.
func (s *Server) NewLockSession(ctx context.Context, c net.Conn) *LockSession {
	return s.records.NewLockSession(ctx, c)
}

// LockSession serves one connection of the lock listener, on one goroutine.
type LockSession = recordapi.LockSession

// LockOp is one operation on a lock that its value identifies, as in Redis.
type LockOp = recordapi.LockOp

// LockResult is the result of a LockOp.
type LockResult = recordapi.LockResult

// LockProblem has the code and the sentence of a problem of the HTTP API.
type LockProblem = recordapi.LockProblem

// LockAction is what a client of the lock listener does to a lock. Nodes send these numbers to each other.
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

// LockBatch returns how many of the first operations can share a log entry.
func LockBatch(ops []LockOp) int { return recordapi.LockBatch(ops) }
