// Package certificates fetches the certificates with which a provider signs its webhooks. Only PayPal uses certificates.
package certificates

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/syllecta/syllecta/internal/hostdial"
)

// Limits of fetching a certificate. The certificate's URL comes from a webhook that is not verified yet, so the URL is
// untrusted. However, the provider's adapter in package webhook only allows URLs at which the provider publishes its
// certificates.
const (
	certificateTimeout     = 5 * time.Second
	certificateDialTimeout = 2 * time.Second
	maxCertificateBytes    = 64 << 10
	maxHeaderBytes         = 16 << 10
	maxCertificateChain    = 8
	maxKeptChains          = 64
)

var errManyCertificates = errors.New("too many certificate downloads")

// Store fetches and caches chains of certificates. The content at a certificate's URL never changes, so a cached chain is
// not fetched again. A chain is cached only after a webhook was successfully verified with it, so forged webhooks cannot push
// chains out of the cache.
//
// A Store is safe for concurrent use. mu guards the map kept, and is not held during a download. The map has at most
// maxKeptChains chains.
type Store struct {
	// Client follows no redirect, and ignores the environment's proxy.
	Client *http.Client

	flights singleflight.Group // by URL

	mu   sync.Mutex
	kept map[string][]*x509.Certificate // the cache, by URL
}

// New returns an empty Store. If dial is nil, it connects directly.
func New(dial func(ctx context.Context, network, address string) (net.Conn, error)) *Store {
	if dial == nil {
		dial = hostdial.Dialer{Names: new(hostdial.Names), Timeout: certificateDialTimeout}.DialContext
	}
	return &Store{
		Client: &http.Client{
			Timeout:       certificateTimeout,
			Transport:     &http.Transport{DialContext: dial, MaxResponseHeaderBytes: maxHeaderBytes},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		kept: make(map[string][]*x509.Certificate),
	}
}

// Fetch returns the chain at a URL. If the chain is not cached, Fetch downloads it, unless the callback `allowed` returns
// false. Concurrent calls for the same URL share one download, and only the first of them runs its callback.
func (c *Store) Fetch(url string, allowed func() bool) ([]*x509.Certificate, error) {
	chain, err, _ := c.flights.Do(url, func() (any, error) {
		c.mu.Lock()
		chain := c.kept[url]
		c.mu.Unlock()
		if chain != nil {
			return chain, nil
		}
		if !allowed() {
			return chain, errManyCertificates
		}
		return c.download(url)
	})
	return chain.([]*x509.Certificate), err
}

// Keep caches a chain with which a webhook was successfully verified. If the cache is full, Keep evicts an arbitrary other
// chain.
func (c *Store) Keep(url string, chain []*x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept[url] == nil && len(c.kept) >= maxKeptChains {
		for other := range c.kept {
			delete(c.kept, other)
			break
		}
	}
	c.kept[url] = chain
}

// download fetches a chain within the client's timeout. It does not use the context of the request that caused it, because
// other requests may be waiting for the same download.
func (c *Store) download(url string) ([]*x509.Certificate, error) {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, url, nil)
	if err != nil {
		return nil, fmt.Errorf("requesting a certificate: %w", err)
	}
	resp, err := c.Client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("fetching a certificate: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("fetching a certificate from %s: status %d", req.URL.Host, resp.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxCertificateBytes+1))
	if err != nil {
		return nil, fmt.Errorf("fetching a certificate: %w", err)
	}
	if len(text) > maxCertificateBytes {
		return nil, fmt.Errorf("the certificate at %s has more than %d bytes", req.URL.Host, maxCertificateBytes)
	}
	return parseChain(text)
}

// parseChain reads certificates in PEM, and skips other blocks.
func parseChain(text []byte) (chain []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		if len(chain) == maxCertificateChain {
			return nil, fmt.Errorf("a chain has more than %d certificates", maxCertificateChain)
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("reading a certificate: %w", err)
		}
		chain = append(chain, certificate)
	}
	if len(chain) == 0 {
		return nil, errors.New("the downloaded file contains no certificate")
	}
	return chain, nil
}
