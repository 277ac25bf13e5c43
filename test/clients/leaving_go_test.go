package clients

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/syllecta/syllecta/api/client/idempotency"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/clients/mounts"
)

func init() {
	netHTTP := func(name string, protocol callerProtocol) leavingRow {
		return leavingRow{
			name: name, start: servesGo(leavingNetHTTP), protocol: protocol,
			variants: []string{"stream/forwarded", "file/forwarded", "bank/forwarded"}, endless: []string{"stream", "stream/forwarded"},
		}
	}
	framework := func(name string, app func(protector) http.Handler) leavingRow {
		return leavingRow{
			name: name, start: servesGo(app),
			variants: []string{"empty/implicit", "stream/reader"}, endless: []string{"stream"},
			holdsBack: map[string]string{"stream/reader": "the framework copies a reader without flushing"},
		}
	}
	onlyWrapped := framework("echo-only-wrapped", leavingEcho(wrapEcho))
	onlyWrapped.unsaved = map[string]string{"empty,implicit": "Echo may yet report an error, so the key is blocked"}
	leavingRows = append(leavingRows,
		netHTTP("nethttp", http1),
		netHTTP("nethttp-h2c", h2c),
		netHTTP("nethttp-h2c-reset", h2cReset),
		framework("echo", leavingEcho(mounts.Echo)),
		onlyWrapped,
		framework("echo5", leavingEcho5(mounts.Echo5)),
		framework("gin", leavingGin(mounts.Gin)),
		leavingRow{name: "proxy", start: servesProxy(leavingNetHTTP(unprotected)), blind: hiddenByProxy},
	)
}

const hiddenByProxy = "the proxy hides a disconnect from the service"

// servesGo serves an application in the test's own process.
func servesGo(app func(protector) http.Handler) func(*testing.T, tenant) string {
	return func(t *testing.T, tn tenant) string {
		protect, err := idempotency.New(tn.Client, idempotency.Config{Scope: httpScope, Principal: ann, Lease: leavingLease})
		assert.Must(t, err)
		handler := app(protect)
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			script := r.Header.Get("X-Script")
			context.AfterFunc(r.Context(), func() { askScript(context.Background(), script, "left") })
			handler.ServeHTTP(w, r)
		}))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		t.Cleanup(server.Close)
		return server.URL
	}
}

// askScript returns nothing if ctx or the test has ended.
func askScript(ctx context.Context, script, step string) []byte {
	response, err := browser.RoundTrip(assert.MustGet(http.NewRequestWithContext(ctx, http.MethodPost, script+"/"+step, nil)))
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return body
}

// doWork is the first step of each handler. It returns the path of the content.
func doWork(r *http.Request) string {
	return string(askScript(r.Context(), r.Header.Get("X-Script"), "run"))
}

func askBank(r *http.Request) []byte {
	return askScript(r.Context(), r.Header.Get("X-Script"), "bank")
}

func chunksOf(ctx context.Context, script string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for {
			if chunk := askScript(ctx, script, "chunk"); len(chunk) == 0 || !yield(chunk) {
				return
			}
		}
	}
}

// writeChunks stops at the first error, as a careful handler does.
func writeChunks(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Content-Type", "text/plain")
	for chunk := range chunksOf(r.Context(), r.Header.Get("X-Script")) {
		if _, err := w.Write(chunk); err != nil {
			return err
		}
		if err := http.NewResponseController(w).Flush(); err != nil {
			return err
		}
	}
	return nil
}

func leavingNetHTTP(protect protector) http.Handler {
	return protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if route, isForwarded := strings.CutSuffix(r.URL.Path, "/forwarded"); isForwarded {
			forward(w, r, route)
			return
		}
		path := doWork(r)
		w.Header().Set("X-Order", "7")
		switch r.URL.Path {
		case "/json":
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusCreated)
			json.NewEncoder(w).Encode(map[string]int{"id": 7})
		case "/empty":
			w.WriteHeader(http.StatusNoContent)
		case "/redirect":
			http.Redirect(w, r, "/orders/7", http.StatusSeeOther)
		case "/file":
			http.ServeFile(w, r, path)
		case "/stream":
			writeChunks(w, r)
		case "/large":
			w.Write(assert.MustGet(os.ReadFile(path)))
		case "/bank":
			http.Error(w, string(askBank(r)), http.StatusPaymentRequired)
		case "/error":
			http.Error(w, "no funds", http.StatusPaymentRequired)
		case "/failure":
			http.Error(w, "a bug", http.StatusInternalServerError)
		}
	}))
}

// forward responds through httputil.ReverseProxy, which panics with http.ErrAbortHandler if it cannot copy the whole body.
func forward(w http.ResponseWriter, r *http.Request, route string) {
	service := httptest.NewServer(leavingNetHTTP(unprotected))
	defer service.Close()
	proxy := httputil.ReverseProxy{ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(p *httputil.ProxyRequest) {
		p.Out.URL = assert.MustGet(url.Parse(service.URL + route))
	}}
	proxy.ServeHTTP(w, r)
}

func unprotected(handler http.Handler) http.Handler { return handler }

// chunkReader is a stream of unknown length, such as the response of another service.
func chunkReader(ctx context.Context, script string) io.ReadCloser {
	reader, writer := io.Pipe()
	go func() {
		for chunk := range chunksOf(ctx, script) {
			writer.Write(chunk) // fails at once if the reader is closed
		}
		writer.CloseWithError(ctx.Err())
	}()
	return reader
}

func wrapEcho(e *echo.Echo, protect protector) { e.Use(echo.WrapMiddleware(protect)) }

func leavingEcho(mount func(*echo.Echo, protector)) func(protector) http.Handler {
	return func(protect protector) http.Handler {
		e := echo.New()
		mount(e, protect)
		e.POST("/*", func(c echo.Context) error {
			r := c.Request()
			path := doWork(r)
			c.Response().Header().Set("X-Order", "7")
			switch r.URL.Path {
			case "/json":
				return c.JSON(http.StatusCreated, map[string]int{"id": 7})
			case "/empty":
				return c.NoContent(http.StatusNoContent)
			case "/empty/implicit":
				return nil
			case "/redirect":
				return c.Redirect(http.StatusSeeOther, "/orders/7")
			case "/file":
				return c.Attachment(path, "report.txt")
			case "/stream":
				return writeChunks(c.Response(), r)
			case "/stream/reader":
				reader := chunkReader(r.Context(), r.Header.Get("X-Script"))
				defer reader.Close()
				return c.Stream(http.StatusOK, "text/plain", reader)
			case "/large":
				return c.Blob(http.StatusOK, "text/plain", assert.MustGet(os.ReadFile(path)))
			case "/bank":
				return c.Blob(http.StatusPaymentRequired, "text/plain", askBank(r))
			case "/error":
				return echo.NewHTTPError(http.StatusPaymentRequired, "no funds")
			}
			return io.ErrUnexpectedEOF
		})
		return e
	}
}

func leavingEcho5(mount func(*echo5.Echo, protector)) func(protector) http.Handler {
	return func(protect protector) http.Handler {
		e := echo5.New()
		e.Filesystem = os.DirFS("/")
		mount(e, protect)
		e.POST("/*", func(c *echo5.Context) error {
			r := c.Request()
			path := doWork(r)
			c.Response().Header().Set("X-Order", "7")
			switch r.URL.Path {
			case "/json":
				return c.JSON(http.StatusCreated, map[string]int{"id": 7})
			case "/empty":
				return c.NoContent(http.StatusNoContent)
			case "/empty/implicit":
				return nil
			case "/redirect":
				return c.Redirect(http.StatusSeeOther, "/orders/7")
			case "/file":
				return c.Attachment(path[1:], "report.txt")
			case "/stream":
				return writeChunks(c.Response(), r)
			case "/stream/reader":
				reader := chunkReader(r.Context(), r.Header.Get("X-Script"))
				defer reader.Close()
				return c.Stream(http.StatusOK, "text/plain", reader)
			case "/large":
				return c.Blob(http.StatusOK, "text/plain", assert.MustGet(os.ReadFile(path)))
			case "/bank":
				return c.Blob(http.StatusPaymentRequired, "text/plain", askBank(r))
			case "/error":
				return echo5.NewHTTPError(http.StatusPaymentRequired, "no funds")
			}
			return io.ErrUnexpectedEOF
		})
		return e
	}
}

func leavingGin(mount func(*gin.Engine, protector)) func(protector) http.Handler {
	return func(protect protector) http.Handler {
		router := gin.New()
		mount(router, protect)
		router.POST("/*path", func(c *gin.Context) {
			path := doWork(c.Request)
			c.Header("X-Order", "7")
			switch c.Request.URL.Path {
			case "/json":
				c.JSON(http.StatusCreated, gin.H{"id": 7})
			case "/empty":
				c.Status(http.StatusNoContent)
			case "/empty/implicit":
			case "/redirect":
				c.Redirect(http.StatusSeeOther, "/orders/7")
			case "/file":
				c.FileAttachment(path, "report.txt")
			case "/stream":
				c.Header("Content-Type", "text/plain")
				c.Stream(func(w io.Writer) bool {
					chunk := askScript(c.Request.Context(), c.GetHeader("X-Script"), "chunk")
					_, err := w.Write(chunk)
					return err == nil && len(chunk) > 0
				})
			case "/stream/reader":
				reader := chunkReader(c.Request.Context(), c.GetHeader("X-Script"))
				defer reader.Close()
				c.DataFromReader(http.StatusOK, -1, "text/plain", reader, nil)
			case "/large":
				c.Data(http.StatusOK, "text/plain", assert.MustGet(os.ReadFile(path)))
			case "/bank":
				c.Data(http.StatusPaymentRequired, "text/plain", askBank(c.Request))
			case "/error":
				c.AbortWithStatusJSON(http.StatusPaymentRequired, "no funds")
			case "/failure":
				c.Error(io.ErrUnexpectedEOF)
			}
		})
		return router
	}
}

// servesProxy puts syllecta proxy in front of an application.
func servesProxy(app http.Handler) func(*testing.T, tenant) string {
	return func(t *testing.T, tn tenant) string {
		service := httptest.NewServer(app)
		t.Cleanup(service.Close)
		address, _ := tn.startProxy(t, service.Listener.Addr().String(), "--lease", leavingLease.String())
		return "http://" + address
	}
}
