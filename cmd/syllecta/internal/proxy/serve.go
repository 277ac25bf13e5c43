package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/syllecta/syllecta/internal/headerlimit"
	"github.com/syllecta/syllecta/internal/httpport"
)

const (
	headerTimeout = 30 * time.Second
	// idleTimeout is longer than the idle timeout of common load balancers, so that the load balancer closes an idle
	// connection first.
	idleTimeout = 11 * time.Minute
)

// Serve serves requests on the listener `callers` until ctx ends. It then drains: it waits for running requests, and for the
// Syllecta client, which may still be retrying to save responses in the background. If the listener `metrics` is not nil,
// Serve serves health checks and metrics on it.
func (p *Proxy) Serve(ctx context.Context, callers, metrics net.Listener) error {
	log := p.config.Logger
	newServer := func(h http.Handler) *http.Server {
		return headerlimit.ByBytesOnly(&http.Server{
			Handler:           h,
			ReadHeaderTimeout: headerTimeout,
			IdleTimeout:       idleTimeout,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		})
	}

	defer p.transport.CloseIdleConnections()
	server := newServer(p)
	port := httpport.Open(server, callers, server.Serve)
	defer server.Close()
	log.Info("proxy is listening", "address", callers.Addr().String(), "upstream", p.config.Upstream.String(), "scope", p.config.Scope)
	metricsFailed := make(chan error, 1)
	if metrics != nil {
		metricsServer := newServer(p.health(ctx))
		go func() { metricsFailed <- metricsServer.Serve(metrics) }()
		defer metricsServer.Close()
		log.Info("serving health and metrics", "address", metrics.Addr().String())
	}
	select {
	case <-port.Done():
		return fmt.Errorf("serving %s: %w", callers.Addr(), port.Err())
	case err := <-metricsFailed:
		return fmt.Errorf("serving %s: %w", metrics.Addr(), err)
	case <-ctx.Done():
	}

	log.Info("draining", "timeoutMs", p.config.DrainTimeout.Milliseconds())
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.config.DrainTimeout)
	defer cancel()
	port.Close(drain)
	err := server.Shutdown(drain)
	if errors.Is(err, context.DeadlineExceeded) {
		log.Warn("aborting requests that are still in flight")
		err = nil
	}
	if err := p.client.Flush(drain); err != nil {
		log.Warn("exiting with unsaved responses or unreleased keys", "error", err)
	}
	return err
}

// health returns the handler for metrics and health checks. The checks contact neither the cluster nor the upstream service.
// Otherwise, an outage of either would take all proxies out of a load balancer at once.
func (p *Proxy) health(serving context.Context) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		p.requests,
		p.inFlight,
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if serving.Err() != nil {
			http.Error(w, "draining", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}
