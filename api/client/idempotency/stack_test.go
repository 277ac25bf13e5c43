package idempotency

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client/clienttest"
)

// These tests put the middleware together with the other parts of a service.

// overAConnection returns a reverse proxy to a server of h.
func overAConnection(t *testing.T, h http.Handler) http.Handler {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Listener.Addr().String()})
	proxy.Transport = server.Client().Transport
	return proxy
}

func inParts(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusCreated)
	io.WriteString(w, "pa")
	w.(http.Flusher).Flush()
	time.Sleep(10 * time.Millisecond)
	io.WriteString(w, "id")
}

type gzipWriter struct {
	http.ResponseWriter
	zip *gzip.Writer
}

func (w gzipWriter) Write(b []byte) (int, error) { return w.zip.Write(b) }

func (w gzipWriter) Flush() {
	w.zip.Flush()
	w.ResponseWriter.(http.Flusher).Flush()
}

func compress(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") == "gzip" {
			w.Header().Set("Content-Encoding", "gzip")
			zip := gzip.NewWriter(w)
			defer zip.Close()
			w = gzipWriter{w, zip}
		}
		next(w, r)
	}
}

func TestCompression(t *testing.T) {
	t.Parallel()
	for _, h := range []http.Handler{
		protect(t, fake(t), Config{}, compress(inParts)),
		compress(protect(t, fake(t), Config{}, inParts).ServeHTTP),
	} {
		zipped := overAConnection(t, h) // its transport asks for gzip, and decodes it
		expect(t, zipped, post("/", ""), "201 paid")
		expect(t, zipped, post("/", ""), "201 replayed paid")
		if got := expect(t, h, post("/", ""), "201 replayed paid").Header; got.Get("Content-Encoding") != "" {
			t.Errorf("headers of the plain replay = %v, want no Content-Encoding", got)
		}
	}
}

func TestDecodingIsLimited(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	zip, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	zip.Write(make([]byte, maxDecodedBytes+1))
	zip.Close()
	if body, ok := decode(b.Bytes(), []string{"gzip"}); ok {
		t.Errorf("decode returned %d bytes, want a refusal", len(body))
	}
}

func TestAReverseProxyInside(t *testing.T) {
	t.Parallel()
	h := protect(t, fake(t), Config{}, overAConnection(t, http.HandlerFunc(inParts)).ServeHTTP)
	expect(t, h, post("/", "a"), "201 paid")
	expect(t, h, post("/", "a"), "201 replayed paid")
}

// hungUp is the connection of a customer who has left.
type hungUp struct{ http.ResponseWriter }

func (hungUp) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }
func (hungUp) Flush()                    {}

func TestAResponseInPartsOutlivesItsCustomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gone, disconnect := context.WithCancel(t.Context())
		disconnect()
		for parts, want := range map[int]string{2: "200 replayed aa", 1000: "409"} {
			h := protect(t, fake(t), Config{}, func(w http.ResponseWriter, r *http.Request) {
				for range parts {
					w.(http.Flusher).Flush()
					time.Sleep(time.Second)
					if _, err := io.WriteString(w, "a"); err != nil {
						return
					}
				}
			})
			h.ServeHTTP(hungUp{httptest.NewRecorder()}, post("/", "").WithContext(gone))
			expect(t, h, post("/", ""), want)
		}
	})
}

func TestALargeResponseInOnePieceOutlivesItsCustomer(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 2*maxBodyBytes) // a compressor passes it on in many writes
	rand.Read(noise)
	handler := func(w http.ResponseWriter, _ *http.Request) {
		if _, err := w.Write(noise); err != nil {
			panic(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		gone, disconnect := context.WithCancel(t.Context())
		disconnect()
		for _, h := range []http.Handler{
			protect(t, fake(t), Config{}, handler),
			protect(t, fake(t), Config{}, compress(handler)),
			compress(protect(t, fake(t), Config{}, handler).ServeHTTP),
		} {
			r := post("/", "").WithContext(gone)
			r.Header.Set("Accept-Encoding", "gzip")
			h.ServeHTTP(hungUp{httptest.NewRecorder()}, r)
			expectCode(t, h, post("/", ""), "500 replayed", "value_not_kept")
		}
	})
}

func TestAResponseThatFailsHalfwayIsACrash(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]http.HandlerFunc{
		"a second status": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
		"NoteError":       func(_ http.ResponseWriter, r *http.Request) { NoteError(r.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			c, clock := clienttest.New(t)
			h := protect(t, c, Config{}, func(w http.ResponseWriter, r *http.Request) {
				io.WriteString(w, "1 of 5")
				fail(w, r)
			})
			expect(t, h, post("/", ""), "200 1 of 5")
			expectBlocked(t, h, clock, post("/", ""))
		})
	}
}

func TestAHandlerThatWritesNothing(t *testing.T) {
	t.Parallel()
	succeeds := protect(t, fake(t), Config{}, func(http.ResponseWriter, *http.Request) {})
	expect(t, succeeds, post("/", ""), "200")
	expect(t, succeeds, post("/", ""), "200 replayed")

	c, clock := clienttest.New(t)
	fails := protect(t, c, Config{}, func(_ http.ResponseWriter, r *http.Request) { NoteError(r.Context()) })
	expect(t, fails, post("/", ""), "500")
	expectBlocked(t, fails, clock, post("/", ""))
}

func TestServeMuxRedirects(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /payments/", created)
	h := protect(t, fake(t), Config{}, mux.ServeHTTP)
	expect(t, h, post("/payments", ""), "307")
	expect(t, h, post("//payments/", ""), "307")
	expect(t, h, post("/payments/", ""), "201 paid")
	expect(t, h, post("/payments/", ""), "201 replayed paid")
}

func TestMountedTwice(t *testing.T) {
	t.Parallel()
	c := fake(t)
	var inner http.Handler
	inner = protect(t, c, Config{}, func(w http.ResponseWriter, r *http.Request) {
		expect(t, inner, post("/api/pay", "a"), "409")
		expect(t, inner, post("/api/refund", "a").WithContext(r.Context()), "422")
		io.Copy(w, r.Body)
	})
	var outlived context.Context
	h := protect(t, c, Config{}, func(w http.ResponseWriter, r *http.Request) {
		outlived = context.WithoutCancel(r.Context())
		http.StripPrefix("/api", inner).ServeHTTP(w, r)
	})
	expect(t, h, post("/api/pay", "a"), "200 a")
	expect(t, h, post("/api/pay", "a"), "200 replayed a")
	expect(t, inner, post("/api/pay", "a").WithContext(outlived), "200 replayed a")
}

func TestMethods(t *testing.T) {
	t.Parallel()
	h := protect(t, fake(t), Config{Methods: []string{"put"}}, created)
	for _, step := range []string{"POST 201 paid", "POST 201 paid", "PUT 201 paid", "PUT 201 replayed paid"} {
		r, want := post("/", ""), ""
		r.Method, want, _ = strings.Cut(step, " ")
		expect(t, h, r, want)
	}
}
