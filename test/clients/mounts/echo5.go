package mounts

import (
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/syllecta/syllecta/api/client/idempotency"
)

// Echo5 protects the routes of Echo 5.
func Echo5(e *echo.Echo, protect func(http.Handler) http.Handler) {
	e.Use(echo.WrapMiddleware(protect), func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			if err := next(c); err != nil {
				idempotency.NoteError(c.Request().Context())
				c.Echo().HTTPErrorHandler(c, err)
			} else if r, _ := echo.UnwrapResponse(c.Response()); r != nil && !r.Committed && c.Request().Context().Err() == nil {
				r.WriteHeader(http.StatusOK)
			}
			return nil
		}
	})
}
