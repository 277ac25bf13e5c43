// Package inprocess passes HTTP requests to a handler without a connection. A node calls its own API that way, because it
// may be unable to reach its own address, or unable to trust the server that responds there.
package inprocess

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
)

// errAborted is the error for a handler that has aborted its response with http.ErrAbortHandler.
var errAborted = errors.New("the response was aborted")

// Serve calls a handler with a client's request, and returns the buffered response. It may modify the request, and closes
// its body.
func Serve(h http.Handler, r *http.Request) (resp *http.Response, err error) {
	r.RequestURI = r.URL.RequestURI()
	r.Body = cmp.Or[io.ReadCloser](r.Body, http.NoBody)
	defer r.Body.Close()

	w := &recorder{header: make(http.Header)}
	defer func() {
		if v := recover(); v == http.ErrAbortHandler {
			resp = nil
			err = errAborted
		} else if v != nil {
			panic(v)
		}
	}()
	h.ServeHTTP(w, r)
	w.WriteHeader(http.StatusOK) // takes effect only if the handler has written nothing
	return &http.Response{
		Status: http.StatusText(w.status), StatusCode: w.status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: w.header, Body: io.NopCloser(&w.body), ContentLength: int64(w.body.Len()), Request: r,
	}, nil
}

// NewClient returns a client whose requests reach a handler as if they came over loopback.
func NewClient(h http.Handler) *http.Client { return &http.Client{Transport: loopback{h}} }

type loopback struct{ handler http.Handler }

// RoundTrip implements http.RoundTripper.
func (t loopback) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.RemoteAddr = "127.0.0.1:0"
	return Serve(t.handler, r)
}

// recorder is an http.ResponseWriter that buffers the response.
type recorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (w *recorder) Header() http.Header { return w.header }

func (w *recorder) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
}

func (w *recorder) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(b)
}
