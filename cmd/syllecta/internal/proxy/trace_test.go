package proxy

import (
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestLogOfABlockedKeyHasTheTrace(t *testing.T) {
	t.Parallel()
	const traceparent = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"
	for sent, want := range map[string]string{traceparent: "traceparent=" + traceparent, "00-forged level=INFO": ""} {
		lines := make(logLines, 10)
		g := newRig(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		g.want(http.StatusBadGateway, "POST /", "", user, key, "Traceparent: "+sent)

		if len(lines) != 2 {
			t.Fatalf("the log has %d lines, want one about the service and one about the key", len(lines))
		}
		for _, about := range []string{"no complete response", "owner="} {
			line := <-lines
			assert.Equal(t, about+" in "+line, strings.Contains(line, about), true)
			assert.Equal(t, "the trace in "+line, regexp.MustCompile(`traceparent=\S*`).FindString(line), want)
		}
	}
}
