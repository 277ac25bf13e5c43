package gatewayapi

import (
	"crypto/x509"
	"net/netip"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/api/internal/limiter"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// One address can cause three fetches for a source at once, and then one in 20 seconds, so that a forger does not use up
	// the limit of others. A source can cause 60 at once, and then one per second. All together can cause
	// certificateFetchBurst at once, and then certificateFetchRate per second.
	certificateWindow      = 60
	certificateCallerCost  = 20
	certificateFetchRate   = 10
	certificateFetchBurst  = 100
	maxCertificateCallers  = 10_000
	certificateLimitPolicy = "certificates"
)

// certificateLimits bound the fetches of certificates that webhooks can cause before they are verified.
type certificateLimits struct {
	callers *limiter.Buckets[certificateCaller]
	fetches *rate.Limiter
}

// certificateCaller identifies a limit of fetches: for an address that sends webhooks to a source, or for all of them if the
// address is the zero Addr.
type certificateCaller struct {
	source  fsm.SourceID
	address netip.Addr
}

func newCertificateLimits() *certificateLimits {
	c := &certificateLimits{
		callers: limiter.NewBuckets[certificateCaller](certificateLimitPolicy, certificateWindow),
		fetches: rate.NewLimiter(certificateFetchRate, certificateFetchBurst),
	}
	c.callers.Most = maxCertificateCallers
	return c
}

// mayFetch counts a fetch, and reports whether it is within the limits.
func (c *certificateLimits) mayFetch(by certificateCaller, now time.Time) bool {
	if _, ok := c.callers.Take(by, 1, certificateCallerCost, now); !ok {
		return false
	}
	_, ok := c.callers.Take(certificateCaller{source: by.source}, 1, 1, now)
	return ok && c.fetches.AllowN(now, 1)
}

// certificateUse is the chain that one webhook needs.
type certificateUse struct {
	by     *request
	source fsm.SourceID
	url    string
	chain  []*x509.Certificate
}

// fetch is a webhook.Certificates.
func (u *certificateUse) fetch(url string) (chain []*x509.Certificate, err error) {
	by := certificateCaller{u.source, u.by.OriginalClientAddr()}
	u.url = url
	u.chain, err = u.by.api.certificates.Fetch(url, func() bool { return u.by.api.certificateLimits.mayFetch(by, u.by.Now()) })
	return u.chain, err
}

// fetched is a webhook.Certificates for a second look at the same request.
func (u *certificateUse) fetched(string) ([]*x509.Certificate, error) { return u.chain, nil }

// verified keeps the chain, because it has verified the webhook.
func (u *certificateUse) verified() {
	if u.chain != nil {
		u.by.api.certificates.Keep(u.url, u.chain)
	}
}
