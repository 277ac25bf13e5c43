package proxy

import (
	"context"
	"log/slog"
	"net/http"
	"regexp"
)

// traceparentFormat matches the header traceparent of W3C Trace Context. The header comes from the caller, so the proxy logs no other text.
var traceparentFormat = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}`)

// traceAttributes returns the attribute that links a log line to the caller's trace, if the request has one.
func traceAttributes(header http.Header) []any {
	if traceparent := traceparentFormat.FindString(header.Get("Traceparent")); traceparent != "" {
		return []any{"traceparent", traceparent}
	}
	return nil
}

// tracingHandler adds the traceAttributes of the request to each line that the middleware logs.
type tracingHandler struct{ slog.Handler }

func (h tracingHandler) Handle(ctx context.Context, line slog.Record) error {
	if x, ok := ctx.Value(exchangeKey{}).(*exchange); ok {
		line = line.Clone()
		line.Add(traceAttributes(x.requestHeader)...)
	}
	return h.Handler.Handle(ctx, line)
}

func (h tracingHandler) WithAttrs(attributes []slog.Attr) slog.Handler {
	return tracingHandler{h.Handler.WithAttrs(attributes)}
}

func (h tracingHandler) WithGroup(name string) slog.Handler {
	return tracingHandler{h.Handler.WithGroup(name)}
}
