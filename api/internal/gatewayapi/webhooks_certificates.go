package gatewayapi

import (
	"crypto/x509"
	"net/netip"
	"time"

	"golang.org/x/time/rate"

	"github.com/syllecta/syllecta/api/internal/limiter"
	"github.com/syllecta/syllecta/fsm"
)

// To verify the webhooks of some providers, the node must fetch a certificate. Three rate limits apply to these fetches:
//
//   - One sender's address can cause three fetches for a source at once, and then one every 20 seconds. So a sender of forged
//     webhooks cannot use up the limit for other senders.
//   - One source can cause 60 fetches at once, and then one per second.
//   - All sources together can cause certificateFetchBurst fetches at once, and then certificateFetchRate per second.
const (
	certificateWindow      = 60
	certificateCallerCost  = 20
	certificateFetchRate   = 10
	certificateFetchBurst  = 100
	maxCertificateCallers  = 10_000
	certificateLimitPolicy = "certificates"
)

// certificateLimits limits the certificate fetches that are caused by webhooks which have not been verified yet. It is safe
// for concurrent use.
type certificateLimits struct {
	callers *limiter.Buckets[certificateCaller]
	fetches *rate.Limiter
}

// certificateCaller is the key of a rate limit for fetches. It stands for one address that sends webhooks to a source or, if
// the address is zero, for the whole source.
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

// certificateUse fetches and remembers the certificate chain that one webhook needs.
type certificateUse struct {
	by     *request
	source fsm.SourceID
	url    string
	chain  []*x509.Certificate
}

// fetch returns the chain at url, within the rate limits, and remembers it. It is a webhook.Certificates.
func (u *certificateUse) fetch(url string) (chain []*x509.Certificate, err error) {
	by := certificateCaller{u.source, u.by.OriginalClientAddr()}
	u.url = url
	mayFetch := func() bool { return u.by.api.certificateLimits.mayFetch(by, u.by.Now()) }
	u.chain, err = u.by.api.certificates.Fetch(url, mayFetch)
	return u.chain, err
}

// fetched returns the chain that the method fetch has remembered. It replaces fetch as the webhook.Certificates when the
// same request is verified a second time.
func (u *certificateUse) fetched(string) ([]*x509.Certificate, error) { return u.chain, nil }

// keepVerified caches the chain for later webhooks. Call it only after the chain has verified this webhook.
func (u *certificateUse) keepVerified() {
	if u.chain != nil {
		u.by.api.certificates.Keep(u.url, u.chain)
	}
}
