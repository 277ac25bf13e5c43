package client

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"

	"github.com/syllecta/syllecta/internal/input"
)

// maxCAFileBytes limits the size of a CA file. An operating system's whole CA bundle is far smaller.
const maxCAFileBytes = 16 << 20

// caPools lets all clients that trust the same CAs share one pool of connections. A client has no Close method, so it could
// not close a pool of its own. The mutex guards byContent, whose key is the hash of the CA file.
var caPools = struct {
	sync.Mutex
	byContent map[[sha256.Size]byte]*pool
}{byContent: map[[sha256.Size]byte]*pool{}}

const maxCAPools = 64

// transportFor returns a transport that trusts only the CAs in caFile. If caFile is empty, the transport trusts the system's
// CAs.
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
		return nil, fmt.Errorf("CA file %s contains no certificate in PEM format", caFile)
	}
	if len(caPools.byContent) == maxCAPools {
		clear(caPools.byContent) // existing clients keep their pools
	}
	caPools.byContent[sum] = newPool(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12})
	return caPools.byContent[sum], nil
}
