package redis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api"
)

// Limits of a connection.
const (
	// A client must authenticate within authTimeout, and may send at most maxAnonymousBytes until then.
	maxAnonymousBytes = 1 << 10
	authTimeout       = 5 * time.Second
	// keyCheckEvery is how often an idle connection checks that its API key is still valid. With a valid key, the connection
	// stays open, as Redis clients expect.
	keyCheckEvery = time.Minute
	// A client has at least writeTimeout to read its replies, and at most twice as long.
	writeTimeout = 15 * time.Second
	// maxPipeline is how many commands are served at a time. A longer pipeline is served in parts.
	maxPipeline = 256
	// finishTimeout is how long a client may take to send the rest of a command that it has begun. It also limits the time
	// from a MULTI, which is always refused, to its EXEC or DISCARD.
	finishTimeout = 30 * time.Second
	// linger is how long the listener reads and discards input before it closes a connection. Closing a socket with unread
	// input makes the kernel reset the connection, and the client could then lose the last replies.
	linger = 100 * time.Millisecond

	// drainGrace is how long commands in flight may take once the listener stops. Then they are cancelled.
	drainGrace = 5 * time.Second
	// cancelGrace is how long cancelled commands may take to reply. Then their connections are closed.
	cancelGrace = time.Second
	// acceptPause is the pause after Accept has failed, for example because the process has too many open files.
	acceptPause = time.Second
)

// Serve accepts Redis clients on the listener l, until ctx ends or l is closed. Then it replies to the commands in flight,
// closes l and all connections, and returns.
func Serve(ctx context.Context, l net.Listener, server *api.Server, log *slog.Logger) {
	ctx, stop := context.WithCancel(ctx)
	work, cancelWork := context.WithCancel(context.Background())
	defer cancelWork()
	open, closeAll := context.WithCancel(context.Background())
	defer closeAll()
	l = server.GuardListener(l)
	context.AfterFunc(ctx, func() { l.Close() })

	var conns sync.WaitGroup
	known := newScripts(scriptTable, log)
	slots := make(largeBufferSlots, maxLargeBuffers)
	for id := int64(1); ; id++ {
		wire, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil {
			log.Warn("cannot accept a connection on the Redis-compatible endpoint", "error", err)
			time.Sleep(acceptPause)
			continue
		}
		conns.Go(func() {
			defer wire.Close()
			defer logPanic(log)
			defer context.AfterFunc(open, func() { wire.Close() })()
			session := server.NewLockSession(work, wire)
			defer session.Close()
			c := &conn{wire: wire, session: session, scripts: known, id: id, in: input{slots: slots}}
			c.serve(ctx)
		})
	}

	// Drain the connections: stop reading now, cancel the commands after drainGrace, and close the sockets after cancelGrace more.
	stop()
	defer time.AfterFunc(drainGrace, cancelWork).Stop()
	defer time.AfterFunc(drainGrace+cancelGrace, closeAll).Stop()
	conns.Wait()
}

// logPanic recovers from a panic and logs it, so that one connection cannot crash the node.
func logPanic(log *slog.Logger) {
	if v := recover(); v != nil {
		log.Error("a command on the Redis-compatible endpoint panicked", "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
	}
}

// session has the methods of api.LockSession that a connection uses. Tests have a second implementation, which fails on demand.
type session interface {
	Authenticate(apiKey string) *api.LockProblem
	KeyIsGood() bool
	ShouldReconnect() bool
	Apply([]api.LockOp, []api.LockResult)
	CountUnknownScript()
}

// conn is the connection of one client. Only its own goroutine uses the fields, except that the listener sets a read
// deadline on the field `wire` when it stops.
//
// Replies must be added to the field `out` in the order of their commands. But a lock operation is first queued in ops, and
// has its reply only once it is applied. So the queued operations are applied before the reply to any other command is
// added.
type conn struct {
	wire    net.Conn
	session session
	scripts *scripts
	id      int64

	authenticated  bool
	anonymousBytes int // the size of the commands that were sent without authentication
	resp3          bool
	database       uint8
	library        string // from CLIENT SETINFO
	closing        bool   // no more commands are served
	inTransaction  bool   // MULTI was refused, and EXEC or DISCARD has not followed yet

	in       input
	finishBy time.Time // the deadline for an unfinished command or transaction; zero if there is none
	args     [maxArguments][]byte
	out      []byte // replies that are not written yet
	writeBy  time.Time

	// ops has the queued operations. forms[i] says how to build the reply to ops[i], so both slices have the same length.
	ops      []api.LockOp
	forms    []form
	results  []api.LockResult
	pipeline pipeline
}

// serve serves commands until the client leaves or ctx ends.
func (c *conn) serve(ctx context.Context) {
	wakeAt := time.Now().Add(authTimeout)
	// Set the write deadline, too, because the first read may perform a TLS handshake, which also writes.
	c.wire.SetDeadline(wakeAt)
	defer context.AfterFunc(ctx, func() { c.wire.SetReadDeadline(time.Now()) })()
	c.in.resize(readBytes)
	defer c.in.close()

	for !c.closing && ctx.Err() == nil {
		switch err := c.readAndExecute(ctx); {
		case err == nil:
		case errors.Is(err, os.ErrDeadlineExceeded) && c.mayStayIdle():
			c.shrink()
			wakeAt = time.Now().Add(keyCheckEvery)
			c.wire.SetReadDeadline(wakeAt)
		default:
			return
		}
		if c.authenticated && c.dueBy(wakeAt) {
			wakeAt = c.finishBy
			c.wire.SetReadDeadline(wakeAt)
		}
	}

	c.wire.SetReadDeadline(time.Now().Add(linger))
	io.Copy(io.Discard, c.wire)
}

// mayStayIdle reports whether the connection stays open after a read has timed out.
func (c *conn) mayStayIdle() bool {
	return c.authenticated && !c.dueBy(time.Now()) && c.session.KeyIsGood()
}

// readAndExecute reads once, and serves all complete commands in the buffer.
func (c *conn) readAndExecute(ctx context.Context) error {
	b := c.in.b
	n, err := c.wire.Read(b[len(b):cap(b)])
	c.in.b = b[:len(b)+n]
	rest := c.executeAll(c.in.b)
	clear(c.args[:]) // the arguments point into the buffer, and would keep it alive after a resize
	if c.finishBy.IsZero() && (len(rest) > 0 || c.inTransaction) {
		c.finishBy = time.Now().Add(finishTimeout)
	}
	if !c.in.keep(ctx, rest, c.finishBy) {
		c.closing = true
	}
	return err
}

// dueBy reports whether the client must finish a command or a transaction at or before t.
func (c *conn) dueBy(t time.Time) bool { return !c.finishBy.IsZero() && !c.finishBy.After(t) }

// shrink frees the buffers that a long pipeline has grown. All replies must have been written.
func (c *conn) shrink() {
	c.out = nil
	c.ops = nil
	c.forms = nil
	c.results = nil
	if len(c.in.b) < readBytes && cap(c.in.b) > readBytes {
		c.in.resize(readBytes)
	}
}

// executeAll serves the complete commands in b, and returns the incomplete command at its end, if there is one.
func (c *conn) executeAll(b []byte) []byte {
	for !c.closing && len(b) > 0 {
		args, rest, err := parseCommand(b, c.args[:0])
		size := len(b) - len(rest)
		switch {
		case err != nil && err != errIncomplete:
			c.send(refusal("Protocol error: %v", err))
			c.closing = true
		case !c.authenticated && c.anonymousBytes+size > maxAnonymousBytes:
			c.send(noAuth)
			c.closing = true
		case err != nil:
			c.flush()
			return b
		default:
			if !c.authenticated {
				c.anonymousBytes += size
			}
			c.send(c.execute(args))
			if !c.inTransaction {
				c.finishBy = time.Time{}
			}
			c.pipeline.commands++
			if c.pipeline.commands == maxPipeline {
				c.endPipeline()
			}
		}
		b = rest
	}
	c.endPipeline()
	return nil
}

// endPipeline sends the replies. If the node has long been without a leader, it then ends the connection, so that a TCP load
// balancer can lead the client to another node.
func (c *conn) endPipeline() {
	c.flush()
	if c.pipeline.noLeader != nil && c.session.ShouldReconnect() {
		c.closing = true
	}
	c.pipeline = pipeline{}
}

// send adds a reply after those of all earlier commands.
func (c *conn) send(r reply) {
	if r != queued {
		c.applyQueued()
		c.add(r)
	}
}

func (c *conn) add(r reply) { c.out = append(c.out, c.inProtocol(r)...) }

// inProtocol returns a reply in the protocol that the client has chosen.
func (c *conn) inProtocol(r reply) reply {
	if c.resp3 && r == null {
		return nullInRESP3
	}
	return r
}

// flush writes the replies to all commands so far.
func (c *conn) flush() {
	c.applyQueued()
	if len(c.out) == 0 {
		return
	}
	if time.Until(c.writeBy) < writeTimeout {
		c.writeBy = time.Now().Add(2 * writeTimeout)
		c.wire.SetWriteDeadline(c.writeBy)
	}
	if _, err := c.wire.Write(c.out); err != nil {
		c.closing = true
	}
	c.out = c.out[:0]
}
