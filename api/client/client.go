// Package client does work once, with the help of a Syllecta cluster.
//
//	c, err := client.New() // with SYLLECTA_SERVER and SYLLECTA_API_KEY in the environment
//	receipt, err := client.Once(ctx, c, "charge-order", order.ID, charge, client.Reconcile(findCharge), client.SafeErrors(isDeclined))
//
// Most programs need only [Once]. [Client.Lock] is a lock without a result, and [Client.Claim] leaves each step to the caller.
// Share one Client: its concurrent claims, saves, renewals and releases travel together. Package clienttest has a client for tests.
// What a call could not tell the cluster goes on in the background, so call [Client.Flush] before the program exits.
//
// A Client also has a method for each request. It finds the leader, asks the next server when one fails or is silent for a second,
// and repeats a request if that cannot do anything twice. All errors of the API are of type *Error.
package client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/internal/input"
)

const (
	defaultServer = "http://127.0.0.1:4000"
	// version is the release of this package.
	version   = "0.8.0"
	userAgent = "syllecta-go/" + version
)

// Client calls the API of one cluster. Create it with New. It is safe for concurrent use.
type Client struct {
	servers  []*url.URL
	token    string // an API key, or the admin token
	isAdmin  bool
	tenant   string // the slug for which an admin calls; "" if there is none
	http     *http.Client
	caFile   string
	timeout  time.Duration
	failFast bool
	once     bool
	// preferred is the server that served the last request: the leader, if the servers redirect to it.
	preferred *atomic.Int32
	batcher   *batcher      // nil if each operation travels alone
	batchAll  bool          // the program has asked for batches, whatever hooks it has
	silence   *silence      // nil if each request is sent once
	losses    *sync.Map     // the warnings of warnOfLoss that were given
	guessed   *warnedScopes // in which an unknown error has freed a protected key
	reports   *reportQueue
}

// Option changes what New takes from the environment, or by default.
type Option func(*Client) error

// WithServers names the servers: the URLs of any nodes, or of a load balancer. Each may be a list that is separated by commas.
// The default is SYLLECTA_SERVER, or else http://127.0.0.1:4000.
func WithServers(urls ...string) Option {
	return func(c *Client) error {
		c.servers = nil
		for _, text := range strings.Split(strings.Join(urls, ","), ",") {
			u, err := url.Parse(input.Trim(text))
			if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
				return fmt.Errorf("server: %q is not allowed; it must be a URL such as %s", text, defaultServer)
			}
			c.servers = append(c.servers, u)
		}
		return nil
	}
}

// WithAPIKey makes the client act for the tenant of that key. The default is SYLLECTA_API_KEY.
func WithAPIKey(key string) Option {
	return func(c *Client) error {
		c.token, c.isAdmin = key, false
		return nil
	}
}

// WithAdminToken makes the client act as the admin of the cluster.
func WithAdminToken(token string) Option {
	return func(c *Client) error {
		if input.Trim(token) == "" {
			return errors.New("the admin token is empty")
		}
		c.token, c.isAdmin = token, true
		return nil
	}
}

// WithCAFile names a PEM file. Only the CAs in it may have signed the certificates of the servers. The default is
// SYLLECTA_CA_FILE, or else the CAs that the system trusts.
func WithCAFile(path string) Option {
	return func(c *Client) error {
		c.caFile = path
		return nil
	}
}

// WithHTTPClient makes the client send its requests through h, which then decides which certificates it trusts. Each request then
// has the values of its caller's context, so nothing is batched without [WithBatching]. The client leaves the connections of h
// alone, so h has to notice dead ones itself: under HTTP/2, by the pings of [http.HTTP2Config].
func WithHTTPClient(h *http.Client) Option {
	return func(c *Client) error {
		c.http = h
		return nil
	}
}

// WithFailFast is for programs that have a person in front of them. Calls return an error as soon as no server can be reached,
// and repeat requests for 5 seconds. By default they wait for the servers to come back, for 15 seconds or until the context's
// deadline.
func WithFailFast() Option {
	return func(c *Client) error {
		c.failFast = true
		return nil
	}
}

// WithTimeout is how long a call repeats its request, and how long it lasts if its context has no deadline. The default is 15
// seconds. A shorter one also shortens the wait for one server, and the time in which a holder reports the end of its work.
func WithTimeout(d time.Duration) Option {
	return func(c *Client) error {
		if d <= 0 {
			return fmt.Errorf("timeout: %v is not allowed; it must be positive", d)
		}
		c.timeout = min(d, maxTimeout)
		return nil
	}
}

// WithoutRetries makes each call send its request once, and return what came of it. Nothing goes on in the background.
func WithoutRetries() Option {
	return func(c *Client) error {
		c.once, c.silence = true, nil
		return nil
	}
}

// WithoutBatching gives each claim, save, renewal and release a request of its own, which carries the values of the caller's
// context, such as a trace. By default, they travel together when many are under way, or when the cluster slows down.
func WithoutBatching() Option {
	return func(c *Client) error {
		c.batcher, c.batchAll = nil, false
		return nil
	}
}

// WithBatching batches also with [WithHTTPClient], and for a context that has an httptrace.ClientTrace. A batch has the values of
// no caller's context, so the transport must not take a tenant or a credential from there.
func WithBatching() Option {
	return func(c *Client) error {
		c.batcher, c.batchAll = new(batcher), true
		return nil
	}
}

// New returns a client. It reads the environment for what no option sets.
func New(options ...Option) (*Client, error) {
	c := &Client{preferred: new(atomic.Int32), batcher: new(batcher), silence: &silence{probes: map[string]*probe{}}, losses: new(sync.Map)}
	c.timeout, c.reports, c.guessed = callTimeout, new(reportQueue), new(warnedScopes)
	for _, set := range options {
		if err := set(c); err != nil {
			return nil, err
		}
	}
	if c.servers == nil {
		if err := WithServers(cmp.Or(input.Value(os.Getenv("SYLLECTA_SERVER")), defaultServer))(c); err != nil {
			return nil, err
		}
	}
	if c.token == "" {
		c.token = os.Getenv("SYLLECTA_API_KEY")
	}
	if c.token = input.Trim(c.token); !c.isAdmin { // an admin token may have quotes of its own
		c.token = input.Value(c.token)
	}
	if c.token == "" {
		return nil, errors.New("no API key: set SYLLECTA_API_KEY")
	}
	if c.http != nil && !c.batchAll {
		c.batcher = nil
	}
	if c.http == nil {
		transport, err := transportFor(cmp.Or(c.caFile, os.Getenv("SYLLECTA_CA_FILE")))
		if err != nil {
			return nil, err
		}
		c.http = &http.Client{Transport: transport}
	}
	h := *c.http
	// The client follows redirects itself, because it knows which servers may see the token.
	h.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c.http = &h
	return c, nil
}

// ForTenant returns a client whose calls are about the tenant with that slug. It needs the admin token: an API key is always
// about its own tenant.
func (c *Client) ForTenant(slug string) *Client {
	of := *c
	of.tenant = slug
	return &of
}

// tenantPath returns the path of a resource of the tenant.
func (c *Client) tenantPath(resource string) string {
	if c.tenant == "" {
		return "/v1" + resource
	}
	return "/v1/admin/tenants/" + url.PathEscape(c.tenant) + resource
}
