package client

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"

	"github.com/syllecta/syllecta/internal/input"
)

// maxCAFileBytes is far more than the bundle of a system has.
const maxCAFileBytes = 16 << 20

// caPools lets all clients with the same CAs share their connections, because a client has no Close.
var caPools = struct {
	sync.Mutex
	byContent map[[sha256.Size]byte]*pool
}{byContent: map[[sha256.Size]byte]*pool{}}

const maxCAPools = 64

// transportFor returns a transport that trusts only the CAs in a file, if one is named.
func transportFor(caFile string) (*pool, error) {
	caFile, err := input.Path(caFile)
	if err != nil {
		return nil, fmt.Errorf("CA file: %w", err)
	}
	if caFile == "" {
		return defaultPool, nil
	}
	pem, err := input.ReadFile(caFile, maxCAFileBytes)
	if err != nil {
		return nil, fmt.Errorf("CA file: %w", err)
	}
	sum := sha256.Sum256(pem)
	caPools.Lock()
	defer caPools.Unlock()
	if p := caPools.byContent[sum]; p != nil {
		return p, nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("CA file %s: it has no certificate in PEM", caFile)
	}
	if len(caPools.byContent) == maxCAPools {
		clear(caPools.byContent) // their clients keep them
	}
	caPools.byContent[sum] = newPool(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12})
	return caPools.byContent[sum], nil
}
