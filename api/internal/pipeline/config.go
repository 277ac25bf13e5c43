package pipeline

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/netip"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/internal/signin"
	"github.com/syllecta/syllecta/cluster"
)

// Config is the pipeline's part of api.Config, which explains the fields, sets their defaults and checks them.
type Config struct {
	Logger  *slog.Logger
	Metrics prometheus.Registerer
	Memory  func() cluster.Memory

	AdminToken, OperatorToken string

	// Redirects says that a follower redirects requests. Otherwise it forwards them.
	Redirects                  bool
	RedirectIfUnreachable      bool
	RequestTimeout, LeaderWait time.Duration

	MaxConnections, MaxAllConnections       int
	FailedAuthPerSecond, RequestsPerAddress int

	TLS            *tls.Config
	ForwardRoots   func() *x509.CertPool
	PublicURL      *url.URL
	TrustedProxies []netip.Prefix

	// SignedIn returns who is signed in if a page of the Backoffice makes the request with that context, and otherwise nil.
	SignedIn func(context.Context) *signin.Caller
	// Now is this node's wall clock.
	Now func() time.Time
}
