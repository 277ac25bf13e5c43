package clients

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v3"
	fibercompress "github.com/gofiber/fiber/v3/middleware/compress"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/clients/recipes"
)

// The recipe uses Fiber's own middleware, which has its own rules.
func init() {
	const (
		runsAgain = "Fiber's middleware saves no error, no stream of unknown length and no very large file, so a retry runs the handler"
		tooLarge  = "the response is too large for a record, so a retry gets 500"
	)
	row := func(name string, chain func(protect fiber.Handler) []any) leavingRow {
		return leavingRow{
			name:  name,
			start: func(t *testing.T, tn tenant) string { return startLeavingFiber(t, tn, chain) },
			blind: "fasthttp notices a disconnect only when it writes",
			waits: "Fiber's middleware waits for the lock",
		}
	}
	plain := row("fiber", func(protect fiber.Handler) []any { return []any{protect} })
	plain.unsaved = map[string]string{
		"error": runsAgain, "failure": runsAgain, "stream": runsAgain, "huge-stream": runsAgain, "huge-file": runsAgain,
		"large": tooLarge, "huge": tooLarge,
	}
	outside := row("fiber-gzip-outside", func(protect fiber.Handler) []any { return []any{fibercompress.New(), protect} })
	outside.compresses = true
	outside.unsaved = map[string]string{"large": tooLarge}
	inside := row("fiber-gzip-inside", func(protect fiber.Handler) []any { return []any{protect, fibercompress.New()} })
	inside.compresses = true
	leavingRows = append(leavingRows, plain, outside, inside)
}

func startLeavingFiber(t *testing.T, tn tenant, chain func(protect fiber.Handler) []any) string {
	app := fiber.New()
	app.Use(chain(recipes.FiberIdempotency(tn.Client, func(fiber.Ctx) string { return "ann" }))...)
	app.Post("/*", respondInFiber)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Must(t, err)
	go app.Listener(listener, fiber.ListenConfig{DisableStartupMessage: true})
	t.Cleanup(func() { app.Shutdown() })
	return "http://" + listener.Addr().String()
}

func respondInFiber(c fiber.Ctx) error {
	script := strings.Clone(c.Get("X-Script")) // a stream outlives c
	path := string(askScript(c.Context(), script, "run"))
	c.Set("X-Order", "7")
	switch c.Path() {
	case "/json":
		return c.Status(http.StatusCreated).JSON(fiber.Map{"id": 7})
	case "/empty":
		return c.SendStatus(http.StatusNoContent)
	case "/redirect":
		return c.Redirect().To("/orders/7")
	case "/file":
		return c.SendFile(path)
	case "/stream":
		return c.SendStreamWriter(func(w *bufio.Writer) {
			for chunk := range chunksOf(context.Background(), script) {
				w.Write(chunk) // Flush returns the error
				if w.Flush() != nil {
					return
				}
			}
		})
	case "/large":
		return c.Send(assert.MustGet(os.ReadFile(path)))
	case "/bank":
		return c.Status(http.StatusPaymentRequired).Send(askScript(c.Context(), script, "bank"))
	case "/error":
		return fiber.NewError(http.StatusPaymentRequired, "no funds")
	}
	return io.ErrUnexpectedEOF
}
