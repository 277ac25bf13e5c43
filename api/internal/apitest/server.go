// Package apitest provides shared helpers for the tests of the API's packages: a complete server on a fake node, requests
// that are checked against openapi.json, and fixtures. It imports package api, so a test that uses it must be in an external
// test package.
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
	"github.com/syllecta/syllecta/api/internal/listeners"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/api/internal/testhook"
	"github.com/syllecta/syllecta/cluster"
)

// Node combines the interfaces that the handlers of the record, gateway and admin APIs need from a node.
type Node interface {
	recordapi.Node
	gatewayapi.Node
	adminapi.Node
}

// Server is an api.Server that gives tests access to its internal components. A test may change Config and Gateway.Config
// between requests.
type Server struct {
	*api.Server
	Pipeline *pipeline.Server
	Records  *recordapi.API
	Gateway  *gatewayapi.API
	Config   *pipeline.Config
	Gatherer prometheus.Gatherer

	Admin *adminapi.API
}

// Attach gives the server a node, which may be a fake one.
func (s *Server) Attach(n Node) {
	s.Records.Attach(n)
	s.Gateway.Attach(n)
	s.Admin.Tenants.Attach(n)
	s.Admin.Attach(n)
	s.Pipeline.Attach(n)
}

// ShortenLeaderWait makes later requests give up soon if no leader responds. It is for a test that waits for that timeout.
// On a busy machine, the short wait may end before a request's second attempt.
func (s *Server) ShortenLeaderWait() {
	s.Config.LeaderWait = 100 * time.Millisecond
}

// Routes returns the routes that are not internal.
func (s *Server) Routes() []pipeline.RouteInfo {
	return slices.DeleteFunc(s.Pipeline.Routes(), func(rt pipeline.RouteInfo) bool { return rt.Internal })
}

// Facts returns the status information about requests and the gateway that this node would send to its peers.
func (s *Server) Facts() (f cluster.APIFacts) {
	s.Pipeline.AddFacts(&f)
	s.Gateway.AddFacts(&f)
	return f
}

// NewServer returns a server that is attached to n, unless n is nil. If n is a *fakenode.Node, the server uses that node's
// clock. If the function `change` is not nil, NewServer first calls it to edit the configuration.
//
// A request waits for a leader for so long that a busy machine does not end the wait. See [Server.ShortenLeaderWait].
func NewServer(t testing.TB, n Node, change func(*api.Config)) *Server {
	t.Helper()
	reg := prometheus.NewRegistry()
	cfg := api.Config{
		Logger: slog.New(slog.DiscardHandler), Metrics: reg, AdminToken: fakenode.AdminToken,
		LeaderWait: time.Minute, Version: "test", Listeners: new(listeners.Hub),
	}
	if change != nil {
		change(&cfg)
	}
	whole, err := api.New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	p, records, gateway, admin := testhook.PartsOf(whole)
	s := &Server{
		Server:   whole,
		Pipeline: p.(*pipeline.Server),
		Records:  records.(*recordapi.API),
		Gateway:  gateway.(*gatewayapi.API),
		Gatherer: cfg.Metrics.(prometheus.Gatherer),
		Admin:    admin.(*adminapi.API),
	}
	s.Config = s.Pipeline.Config()

	if f, ok := n.(*fakenode.Node); ok {
		s.Config.Now = func() time.Time { return time.UnixMilli(f.NowMs) }
	}
	// A redirect carries a ticket, a signed value that stands in for the credentials. A server refuses a ticket that is
	// older than the server's process. Tests advance a fake node's clock faster than real time passes, which would make
	// tickets look that old. So the server must seem to have run for longer than it has.
	testhook.AgeTickets(s.Pipeline, time.Hour)
	if n != nil {
		s.Attach(n)
	}
	return s
}
