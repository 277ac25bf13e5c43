package clients

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/syllecta/syllecta/internal/assert"
)

// callerProtocol says how a caller connects, and how it leaves.
type callerProtocol int

const (
	http1    callerProtocol = iota // the caller closes its connection
	h2c                            // HTTP/2 without TLS; the caller closes its connection
	h2cReset                       // HTTP/2 without TLS; the caller resets its stream, and keeps the connection
)

const (
	streamChunks = 4
	chunkPause   = 40 * time.Millisecond  // makes a stream outlast the 100 ms for which the TypeScript middleware holds it back
	blindPause   = 200 * time.Millisecond // lets a server notice a disconnect that it cannot report
	bankPause    = 6 * time.Second        // is longer than any middleware lets a body be silent after its caller has left
)

// signal is an event that happens once.
type signal struct {
	fired chan struct{}
	fire  func()
}

func newSignal() signal {
	fired := make(chan struct{})
	return signal{fired, sync.OnceFunc(func() { close(fired) })}
}

// leavingCall is a request with a new key, and its retries. It serves the script that directs their handlers.
type leavingCall struct {
	leavingCell
	key                 string
	script              string // the URL
	runs                atomic.Int32
	chunks, retryChunks atomic.Int32 // how many chunks the handlers of the first request and of retries have asked for
	hasLeft             atomic.Bool

	// These signals are about the first request. The handlers of retries never wait.
	running, mayRespond    signal
	streaming, mayContinue signal // the handler waits for its second chunk, or for the bank
	seenLeaving            signal
}

func (c leavingCell) newCall(t *testing.T) *leavingCall {
	call := &leavingCall{
		leavingCell: c, key: uuid.NewString(),
		running: newSignal(), mayRespond: newSignal(), streaming: newSignal(), mayContinue: newSignal(), seenLeaving: newSignal(),
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{caller}/run", call.serveRun)
	mux.HandleFunc("POST /{caller}/chunk", call.serveChunk)
	mux.HandleFunc("POST /{caller}/bank", call.serveBank)
	mux.HandleFunc("POST /first/left", func(http.ResponseWriter, *http.Request) { call.seenLeaving.fire() })
	mux.HandleFunc("POST /retry/left", func(http.ResponseWriter, *http.Request) {})
	script := httptest.NewServer(mux)
	t.Cleanup(func() {
		call.release()
		script.Close()
	})
	call.script = script.URL
	return call
}

func (c *leavingCall) serveRun(w http.ResponseWriter, r *http.Request) {
	c.runs.Add(1)
	if r.PathValue("caller") == "first" {
		c.running.fire()
		<-c.mayRespond.fired
	}
	io.WriteString(w, c.content.path)
}

func (c *leavingCall) serveChunk(w http.ResponseWriter, r *http.Request) {
	isFirst := r.PathValue("caller") == "first"
	asked := &c.retryChunks
	if isFirst {
		asked = &c.chunks
	}
	i := int(asked.Add(1)) - 1
	if isFirst && i == 1 {
		c.streaming.fire()
		<-c.mayContinue.fired
	}
	if i > 0 {
		time.Sleep(chunkPause)
	}
	if c.column.size == endlessBytes {
		io.WriteString(w, "more\n")
	} else if size := c.column.size / streamChunks; i < streamChunks {
		w.Write(c.content.bytes[i*size:][:size])
	}
}

// serveBank is slow only for a caller who has left, because no middleware limits the time of a caller who stays.
func (c *leavingCall) serveBank(w http.ResponseWriter, r *http.Request) {
	if r.PathValue("caller") == "first" {
		c.streaming.fire()
		<-c.mayContinue.fired
		if c.hasLeft.Load() {
			time.Sleep(bankPause)
		}
	}
	io.WriteString(w, "no funds")
}

// release lets the handler run to its end.
func (c *leavingCall) release() {
	c.mayRespond.fire()
	c.mayContinue.fire()
}

// send sends the request on a new connection. The caller is "first" or "retry".
func (c *leavingCall) send(ctx context.Context, via *http.Transport, caller string) (*http.Response, error) {
	r := assert.MustGet(http.NewRequestWithContext(ctx, http.MethodPost, c.url, strings.NewReader(`{"amount":1}`)))
	r.Header = http.Header{
		"Idempotency-Key": {c.key}, "X-User": {"ann"}, "Content-Type": {"application/json"}, "X-Script": {c.script + "/" + caller},
		"X-Idempotency-Key": {c.key}, // for Fiber
	}
	return via.RoundTrip(r)
}

func (c *leavingCall) newTransport() *http.Transport {
	transport := &http.Transport{DisableCompression: !c.row.compresses, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(c.row.protocol == http1)
	transport.Protocols.SetUnencryptedHTTP2(c.row.protocol != http1)
	return transport
}

// fetch sends the request, and reads the whole response.
func (c *leavingCall) fetch(t *testing.T, caller string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	transport := c.newTransport()
	defer transport.CloseIdleConnections()
	response, err := c.send(ctx, transport, caller)
	assert.Must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	assert.Must(t, err)
	return outcome{response.StatusCode, response.Header, body, int(c.runs.Load()), response.Uncompressed}
}

func (c *leavingCall) stay(t *testing.T) outcome {
	t.Helper()
	c.release()
	return c.fetch(t, "first")
}

func (c *leavingCall) retryUntilFinished(t *testing.T) (got outcome) {
	t.Helper()
	eventually(t, "the key is no longer in progress", func() bool {
		got = c.fetch(t, "retry")
		return got.status != http.StatusConflict || got.code() == "outcome_unknown"
	})
	return got
}

// begin sends the first request. The signal fires when the caller has the headers and the first byte of the body, if there is one.
func (c *leavingCall) begin(t *testing.T) (responding signal, leave func()) {
	ctx, cancel := context.WithCancel(t.Context())
	connections := make(chan net.Conn, 1)
	transport := c.newTransport()
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			connections <- conn
		}
		return conn, err
	}
	responding = newSignal()
	go func() {
		if response, err := c.send(ctx, transport, "first"); err == nil {
			defer response.Body.Close()
			response.Body.Read(make([]byte, 1))
			responding.fire()
			<-ctx.Done()
		}
	}()
	conn := receive(t, "the connection", connections)
	return responding, func() {
		c.hasLeft.Store(true)
		if c.row.protocol != h2cReset {
			conn.Close()
		}
		cancel()
	}
}

func (c *leavingCall) leaveDuringHandler(t *testing.T) {
	_, leave := c.begin(t)
	receive(t, "the handler", c.running.fired)
	leave()
	c.releaseAfterDisconnect(t)
}

// leaveDuringBody leaves after the first byte. Only a stream or a huge body is certain to be unfinished by then. A shorter
// response may be in the connection's buffers, so its cell shows only that a late disconnect does no harm.
// If the response comes from the bank, the caller leaves while the handler waits for the first byte.
func (c *leavingCall) leaveDuringBody(t *testing.T) {
	c.mayRespond.fire()
	responding, leave := c.begin(t)
	if c.waitsForBank() {
		receive(t, "the request to the bank", c.streaming.fired)
		leave()
		c.releaseAfterDisconnect(t)
		return
	}
	isStream := strings.HasPrefix(c.column.route, "stream")
	if isStream {
		receive(t, "the first chunk", c.streaming.fired)
	}
	if !isStream || c.row.buffers == "" && c.row.holdsBack[c.column.route] == "" {
		receive(t, "the start of the response", responding.fired)
	}
	leave()
	if isStream {
		c.releaseAfterDisconnect(t)
	}
}

// releaseAfterDisconnect lets the handler continue once the server has seen the disconnect. Until then, the key must stay locked.
func (c *leavingCall) releaseAfterDisconnect(t *testing.T) {
	t.Helper()
	defer c.release()
	if c.row.blind == "" {
		receive(t, "the server's report of the disconnect", c.seenLeaving.fired)
	} else {
		time.Sleep(blindPause)
	}
	if c.row.waits != "" {
		return
	}
	if got := c.fetch(t, "retry"); got.runs != 1 || got.status != http.StatusConflict {
		t.Fatalf("while the handler was still working, a retry got %s\nwant 1 run, and 409", got)
	}
}
