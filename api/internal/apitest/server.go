// Package apitest has what the tests of the API's packages share: a whole server on a fake node, requests that are compared with
// openapi.json, and fixtures. It imports package api, so a test that uses it belongs to an external test package.
package apitest

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/adminapi"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/api/internal/testhook"
	"github.com/syllecta/syllecta/cluster"
)

// Node has the methods that all subjects together need.
type Node interface {
	recordapi.Node
	gatewayapi.Node
	adminapi.Node
}

// Server is an api.Server with its parts. A test may change Config and Gateway.Config between requests.
type Server struct {
	*api.Server
	Pipeline *pipeline.Server
	Records  *recordapi.API
	Gateway  *gatewayapi.API
	Config   *pipeline.Config
	Gatherer prometheus.Gatherer

	admin *adminapi.API
}

// Attach gives the server a node, which may be a fake one.
func (s *Server) Attach(n Node) {
	s.Records.Attach(n)
	s.Gateway.Attach(n)
	s.admin.Tenants.Attach(n)
	s.admin.Attach(n)
	s.Pipeline.Attach(n)
}

// Routes returns the routes that are not internal.
func (s *Server) Routes() []pipeline.RouteInfo {
	return slices.DeleteFunc(s.Pipeline.Routes(), func(rt pipeline.RouteInfo) bool { return rt.Internal })
}

// Facts returns what the other nodes would learn about the gateway.
func (s *Server) Facts() (f cluster.APIFacts) {
	s.Gateway.AddFacts(&f)
	return f
}

// NewServer returns a server whose clock stands at the fake nodes' time.
func NewServer(t testing.TB, n Node, change func(*api.Config)) *Server {
	t.Helper()
	reg := prometheus.NewRegistry()
	cfg := api.Config{
		Logger: slog.New(slog.DiscardHandler), Metrics: reg, AdminToken: fakenode.AdminToken,
		LeaderWait: 100 * time.Millisecond, Version: "test",
	}
	if change != nil {
		change(&cfg)
	}
	whole, err := api.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	p, records, gateway, admin := testhook.PartsOf(whole)
	s := &Server{Server: whole, Pipeline: p.(*pipeline.Server), Records: records.(*recordapi.API), Gateway: gateway.(*gatewayapi.API)}
	s.admin = admin.(*adminapi.API)
	s.Config, s.Gatherer = s.Pipeline.Config(), cfg.Metrics.(prometheus.Gatherer)
	if f, ok := n.(*fakenode.Node); ok {
		s.Config.Now = func() time.Time { return time.UnixMilli(f.NowMs) }
	}
	testhook.AgeTickets(s.Pipeline, time.Hour) // the fake nodes' time goes faster than this process's
	if n != nil {
		s.Attach(n)
	}
	return s
}
