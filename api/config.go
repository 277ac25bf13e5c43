package api

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/backoffice"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/supervisor"
)

// FollowerMode says what a follower does with a request for the leader.
type FollowerMode string

const (
	// FollowersRedirect sends the client to the leader by 307, with a ticket. The admin's requests are forwarded.
	FollowersRedirect FollowerMode = "redirect"
	// FollowersForward forwards the request, for clients behind a load balancer that follow no redirect.
	FollowersForward FollowerMode = "forward"
)

// Defaults of Config.
const (
	DefaultMaxRecordBodyBytes  = 256 << 10
	DefaultMaxRecordTTL        = 30 * 24 * time.Hour
	DefaultTTL                 = 24 * time.Hour
	DefaultLease               = time.Minute
	DefaultRequestTimeout      = 10 * time.Second
	DefaultLeaderWait          = 2 * time.Second
	DefaultMaxConnections      = 10_000
	DefaultFailedAuthPerSecond = 10
	DefaultSessionIdle         = time.Hour
)

// MinAdminTokenBytes is the least length of an admin token.
const MinAdminTokenBytes = 16

// Config configures a Server. The zero value of a field means its default.
type Config struct {
	Logger   *slog.Logger          // default slog.Default()
	Metrics  prometheus.Registerer // default: a new registry
	Gatherer prometheus.Gatherer   // of the metrics at /metrics; default: Metrics, if it can gather

	// Memory measures the process. While little is left, fewer large bodies are read at once. nil sets no such limit.
	Memory func() cluster.Memory

	// AdminToken allows clients to use the admin API. It has at least MinAdminTokenBytes. "" turns the admin API off.
	AdminToken string
	// OperatorToken allows clients to read the state of the nodes and the warnings. It has the form of AdminToken, and needs one.
	// Server.SetTokens replaces both tokens.
	OperatorToken string

	MaxRecordBodyBytes int           // size of the largest saved result, at most fsm.MaxBodyBytes; a plan may allow less
	MaxRecordTTL       time.Duration // largest ttlSeconds, at most fsm.MaxTTLMs
	DefaultTTL         time.Duration // of a record without ttlSeconds, at most MaxRecordTTL
	DefaultLease       time.Duration // of a lock without lockMs, within the limits of package fsm

	Followers      FollowerMode  // default FollowersRedirect, or FollowersForward with a PublicURL
	RequestTimeout time.Duration // for the work on a request; a claim's waitMs comes on top
	LeaderWait     time.Duration // how long a request waits for a leader
	MaxConnections int           // at a time; one address can have three quarters of them
	// MaxAllConnections limits HTTP and the lock listener together, as the open files do; 0 is no limit.
	MaxAllConnections int

	// FailedAuthPerSecond is how many requests with refused credentials an address may send, and five times as many at once.
	// Then it gets 429 for all credentials that this node does not know. NoLimit turns the limit off.
	FailedAuthPerSecond int
	// RequestsPerAddress is how many requests per second an address may send to the API, and twice as many at once. 0 means
	// no limit.
	RequestsPerAddress int

	// TLS has a certificate, or GetCertificate, which is called for each handshake. The server requires at least TLS 1.2.
	// With nil, it speaks plain HTTP.
	TLS *tls.Config
	// ForwardRoots returns the CAs that may sign the leader's certificate. It is called for each connection to a leader, also
	// by several goroutines at a time. nil means the CAs of the system.
	ForwardRoots func() *x509.CertPool

	// Vault encrypts the secrets of sources, and payloads. Without it, neither can be stored.
	Vault *envelope.Vault
	// CheckCallback returns an error if the node must not deliver to a callback URL. nil allows all valid URLs. It may be
	// called by several goroutines at a time.
	CheckCallback func(url string) error
	// DialProvider opens the connections on which providers' certificates are fetched. nil connects directly.
	DialProvider delivery.DialFunc

	// Destination returns what this node knows about a source's destination while it leads. It may be called by several
	// goroutines at a time.
	Destination func(*fsm.Source) delivery.DestinationState
	// Resume ends the pause of a destination while this node leads. It may be called by several goroutines at a time.
	Resume func(fsm.SourceID)

	// PublicURL is the address that people and providers use: a scheme and a host. nil means that of each request.
	PublicURL *url.URL
	// RedirectIfUnreachable makes a follower that forwards redirect while it cannot connect to the leader. It is set if
	// forwarding is only the default of a PublicURL.
	RedirectIfUnreachable bool
	// TrustedProxies are the addresses whose X-Forwarded-For names the client, for the audit log and the limits per address.
	TrustedProxies []netip.Prefix
	// SessionIdle is how long a session of the Backoffice lasts after the last click.
	SessionIdle time.Duration
	// NoBackoffice turns the Backoffice off. It is also off without an AdminToken.
	NoBackoffice bool

	Version string // shown by /v1/admin/status
	// Supervisor is the program that runs this node. It decides the advice for a node that is down, and is systemd by default.
	Supervisor supervisor.Kind
}

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.MaxRecordBodyBytes = cmp.Or(c.MaxRecordBodyBytes, DefaultMaxRecordBodyBytes)
	c.MaxRecordTTL = cmp.Or(c.MaxRecordTTL, DefaultMaxRecordTTL)
	c.DefaultTTL = cmp.Or(c.DefaultTTL, min(DefaultTTL, c.MaxRecordTTL))
	c.DefaultLease = cmp.Or(c.DefaultLease, DefaultLease)
	if c.Followers == "" && c.PublicURL != nil {
		c.Followers, c.RedirectIfUnreachable = FollowersForward, true
	}
	c.Followers = cmp.Or(c.Followers, FollowersRedirect)
	c.RequestTimeout = cmp.Or(c.RequestTimeout, DefaultRequestTimeout)
	c.LeaderWait = cmp.Or(c.LeaderWait, DefaultLeaderWait)
	c.MaxConnections = cmp.Or(c.MaxConnections, DefaultMaxConnections)
	c.SessionIdle = cmp.Or(c.SessionIdle, DefaultSessionIdle)
	c.FailedAuthPerSecond = cmp.Or(c.FailedAuthPerSecond, DefaultFailedAuthPerSecond)
	if c.Vault == nil {
		c.Vault = envelope.NewVault(nil)
	}
	if c.Destination == nil {
		c.Destination = new(delivery.Worker).Destination
	}
	if c.Resume == nil {
		c.Resume = new(delivery.Worker).Resume
	}
	if c.Metrics == nil {
		c.Metrics = prometheus.NewRegistry()
	}
	if c.Gatherer == nil {
		c.Gatherer, _ = c.Metrics.(prometheus.Gatherer)
	}
	return c
}

func (c Config) validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(c.Gatherer != nil, "a registerer that cannot gather needs a gatherer beside it")
	errs = append(errs, CheckTokens(c.AdminToken, c.OperatorToken))
	check(c.MaxRecordBodyBytes > 0 && c.MaxRecordBodyBytes <= fsm.MaxBodyBytes,
		"the body limit %d is not between 1 and %d bytes", c.MaxRecordBodyBytes, fsm.MaxBodyBytes)
	check(c.MaxRecordTTL >= time.Second && c.MaxRecordTTL.Milliseconds() <= fsm.MaxTTLMs,
		"the maximum TTL %s is not between 1s and %s", c.MaxRecordTTL, fsm.MaxTTLMs*time.Millisecond)
	check(c.DefaultTTL >= time.Second && c.DefaultTTL <= c.MaxRecordTTL,
		"the default TTL %s is not between 1s and the maximum %s", c.DefaultTTL, c.MaxRecordTTL)
	check(c.DefaultLease.Milliseconds() >= fsm.MinLeaseMs && c.DefaultLease.Milliseconds() <= fsm.MaxLeaseMs,
		"the default lease %s is not between %s and %s", c.DefaultLease,
		fsm.MinLeaseMs*time.Millisecond, fsm.MaxLeaseMs*time.Millisecond)
	check(c.Followers == FollowersRedirect || c.Followers == FollowersForward,
		"the followers' mode %q is neither %q nor %q", c.Followers, FollowersRedirect, FollowersForward)
	check(c.RequestTimeout > 0, "the request timeout %s is not positive", c.RequestTimeout)
	check(c.LeaderWait > 0, "the wait for a leader %s is not positive", c.LeaderWait)
	check(c.SessionIdle > 0, "the idle time of a session %s is not positive", c.SessionIdle)
	check(c.MaxConnections > 0, "the connection limit %d is not positive", c.MaxConnections)
	check(c.FailedAuthPerSecond <= maxRate, "more than %d refused credentials per second", maxRate)
	check(c.RequestsPerAddress >= 0 && c.RequestsPerAddress <= maxRate,
		"the requests per address %d are not between 0 and %d per second", c.RequestsPerAddress, maxRate)
	check(c.TLS == nil || len(c.TLS.Certificates) > 0 || c.TLS.GetCertificate != nil, "TLS has no certificate")
	return errors.Join(errs...)
}

// NoLimit is a rate without a limit where 0 means the default.
const NoLimit = -1

// maxRate bounds a rate that is configured, in requests per second.
const maxRate = 1_000_000

func (c Config) ofPipeline() pipeline.Config {
	return pipeline.Config{
		Logger:                c.Logger,
		Metrics:               c.Metrics,
		Memory:                c.Memory,
		AdminToken:            c.AdminToken,
		OperatorToken:         c.OperatorToken,
		Redirects:             c.Followers == FollowersRedirect,
		RedirectIfUnreachable: c.RedirectIfUnreachable,
		RequestTimeout:        c.RequestTimeout,
		LeaderWait:            c.LeaderWait,
		MaxConnections:        c.MaxConnections,
		MaxAllConnections:     c.MaxAllConnections,
		FailedAuthPerSecond:   c.FailedAuthPerSecond,
		RequestsPerAddress:    c.RequestsPerAddress,
		TLS:                   c.TLS,
		ForwardRoots:          c.ForwardRoots,
		PublicURL:             c.PublicURL,
		TrustedProxies:        c.TrustedProxies,
		SignedIn:              backoffice.CallerOf,
		Now:                   time.Now,
	}
}

func (c Config) ofRecords() recordapi.Config {
	return recordapi.Config{MaxBodyBytes: c.MaxRecordBodyBytes, MaxTTL: c.MaxRecordTTL, DefaultTTL: c.DefaultTTL, DefaultLease: c.DefaultLease}
}

func (c Config) ofGateway() gatewayapi.Config {
	return gatewayapi.Config{Vault: c.Vault, CheckCallback: c.CheckCallback, DialProvider: c.DialProvider, Destination: c.Destination, Resume: c.Resume}
}
