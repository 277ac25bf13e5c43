package pipeline

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestServerTimes(t *testing.T) {
	t.Parallel()
	s := bareServer(t, nil)
	hs := s.httpServer()
	longest := hs.ReadTimeout + s.cfg.RequestTimeout + codec.MaxWaitMs*time.Millisecond
	assert.Greater(t, "WriteTimeout", hs.WriteTimeout, longest)
	assert.NotEqual(t, "ReadHeaderTimeout", hs.ReadHeaderTimeout, 0)
	assert.NotEqual(t, "IdleTimeout", hs.IdleTimeout, 0)
	assert.Equal(t, "MaxHeaderBytes", hs.MaxHeaderBytes, hardHeaderBytes)
}

func TestIdleConnectionsOutlastThoseOfCloudLoadBalancers(t *testing.T) {
	t.Parallel()
	assert.Equal(t, "the idle timeout", bareServer(t, nil).httpServer().IdleTimeout, 75*time.Second)
}

// deadlineWriter notes the read deadlines that are set.
type deadlineWriter struct {
	Discard
	deadlines []time.Time
}

func (w *deadlineWriter) SetReadDeadline(d time.Time) error {
	w.deadlines = append(w.deadlines, d)
	return nil
}

// TestLongWaitsOutliveTheReadDeadline holds that net/http cannot end a request that waits by the deadline for reading
// it, while short ones keep that deadline.
func TestLongWaitsOutliveTheReadDeadline(t *testing.T) {
	t.Parallel()
	s := bareServer(t, nil)
	for wait, want := range map[time.Duration]int{0: 0, time.Second: 0, 20 * time.Second: 1} {
		w := &deadlineWriter{}
		r := httptest.NewRequest("POST", "/v1/record", nil)
		x := &exchange{Request: Request{Caller: Caller{s: s, start: time.Now()}, route: new(RouteInfo), conn: *http.NewResponseController(w), r: r}}
		ctx, cancel := x.deadline(wait)
		what := "wait " + wait.String()
		if assert.Equal(t, what+": read deadlines", len(w.deadlines), want) && want == 1 {
			assert.Equal(t, what+": read deadline", w.deadlines[0].UTC(), time.Time{})
		}
		cancel()
		if ctx.Err() == nil {
			t.Error("still working")
		}
	}
}

// bareServer returns a server without subjects and without a node.
func bareServer(t *testing.T, change func(*Config)) *Server {
	t.Helper()
	cfg := Config{Logger: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(), RequestTimeout: 10 * time.Second, MaxConnections: 10_000, Now: time.Now}
	if change != nil {
		change(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
