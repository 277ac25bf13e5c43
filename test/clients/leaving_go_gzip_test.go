package clients

import (
	"compress/gzip"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"
	middleware5 "github.com/labstack/echo/v5/middleware"

	"github.com/syllecta/syllecta/test/clients/mounts"
)

// These rows have a compressor outside or inside the middleware.
func init() {
	for name, app := range map[string]func(protector) http.Handler{
		"nethttp-gzip-outside": func(protect protector) http.Handler { return compress(leavingNetHTTP(protect)) },
		"nethttp-gzip-inside":  func(protect protector) http.Handler { return protect(compress(leavingNetHTTP(unprotected))) },
		"echo-gzip-outside": leavingEcho(func(e *echo.Echo, protect protector) {
			e.Use(middleware.Gzip())
			mounts.Echo(e, protect)
		}),
		"echo-gzip-inside": leavingEcho(func(e *echo.Echo, protect protector) {
			mounts.Echo(e, protect)
			e.Use(middleware.Gzip())
		}),
		"echo5-gzip-outside": leavingEcho5(func(e *echo5.Echo, protect protector) {
			e.Use(middleware5.Gzip())
			mounts.Echo5(e, protect)
		}),
		"echo5-gzip-inside": leavingEcho5(func(e *echo5.Echo, protect protector) {
			mounts.Echo5(e, protect)
			e.Use(middleware5.Gzip())
		}),
		"gin-gzip-outside": leavingGin(func(router *gin.Engine, protect protector) {
			router.Use(compressInGin)
			mounts.Gin(router, protect)
		}),
		"gin-gzip-inside": leavingGin(func(router *gin.Engine, protect protector) {
			mounts.Gin(router, protect)
			router.Use(compressInGin)
		}),
	} {
		leavingRows = append(leavingRows, leavingRow{name: name, start: servesGo(app), compresses: true})
	}
	leavingRows = append(leavingRows, leavingRow{
		name: "proxy-gzip", start: servesProxy(compress(leavingNetHTTP(unprotected))), compresses: true, blind: hiddenByProxy,
	})
}

// compress gzips every response.
func compress(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		zip := gzip.NewWriter(w)
		defer zip.Close()
		next.ServeHTTP(gzipWriter{w, zip}, r)
	})
}

type gzipWriter struct {
	http.ResponseWriter
	zip *gzip.Writer
}

func (w gzipWriter) Write(b []byte) (int, error) { return w.zip.Write(b) }

func compressInGin(c *gin.Context) {
	c.Header("Content-Encoding", "gzip")
	zip := gzip.NewWriter(c.Writer)
	defer zip.Close()
	c.Writer = ginGzipWriter{c.Writer, zip}
	c.Next()
}

type ginGzipWriter struct {
	gin.ResponseWriter
	zip *gzip.Writer
}

func (w ginGzipWriter) Write(b []byte) (int, error) {
	w.Header().Del("Content-Length")
	return w.zip.Write(b)
}
