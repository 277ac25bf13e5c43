// Package mounts puts the Go middleware into frameworks, with the lines that the client's README shows.
package mounts

import (
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"

	"github.com/syllecta/syllecta/api/client/idempotency"
)

// Echo protects the routes of Echo 4.
func Echo(e *echo.Echo, protect func(http.Handler) http.Handler) {
	e.Use(echo.WrapMiddleware(protect), func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			if err := next(c); err != nil {
				idempotency.NoteError(c.Request().Context())
				c.Error(err) // responds now, so that the response is saved before it is sent
			} else if !c.Response().Committed && c.Request().Context().Err() == nil {
				c.Response().WriteHeader(http.StatusOK)
			}
			return nil
		}
	})
}

// Gin protects the routes that are added afterwards.
func Gin(router *gin.Engine, protect func(http.Handler) http.Handler) {
	router.Use(func(c *gin.Context) {
		outer := c.Writer
		defer func() { c.Writer = outer; c.Abort() }()
		protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.Writer, c.Request = gin.CreateTestContextOnly(w, router).Writer, r // gin has no other way to wrap a writer
			c.Status(outer.Status())
			c.Next()
			if len(c.Errors) > 0 && (c.IsAborted() || !c.Writer.Written() || c.Writer.Status() >= 300) {
				idempotency.NoteError(r.Context())
			}
			if len(c.Errors) > 0 && !c.Writer.Written() && c.Writer.Status() == http.StatusOK {
				c.Status(http.StatusInternalServerError)
			}
			if c.Writer.Status() != http.StatusOK {
				c.Writer.WriteHeaderNow()
			}
		})).ServeHTTP(outer, c.Request)
	})
}
