package main

import (
	"crypto/x509"
	"os"
	"runtime"
	"slices"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// systemBundles are the files in which Linux distributions keep the public root certificates.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
	"/etc/pki/tls/certs/ca-bundle.crt", "/etc/pki/tls/cacert.pem", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
}

// trustPublicRoots installs the built-in public root certificates for systems that have none, such as the container image.
//
// Go uses such fallback roots only if it finds no other roots. So if SSL_CERT_FILE names a private CA on such a system, Go
// would trust that CA alone. In that case, trustPublicRoots combines the private CA with the public roots, and sets a GODEBUG
// option that makes Go use this pool.
func trustPublicRoots(bundles []string) {
	pool := x509.NewCertPool()
	if hasOnlyPrivateRoots(bundles) {
		if private, err := x509.SystemCertPool(); err == nil {
			pool = private
			// Restore GODEBUG afterwards, because a command that `syllecta once` starts must not inherit the option.
			defer os.Setenv("GODEBUG", os.Getenv("GODEBUG"))
			_ = os.Setenv("GODEBUG", os.Getenv("GODEBUG")+",x509usefallbackroots=1")
		}
	}

	for root := range bundle.Roots() {
		if cert, err := x509.ParseCertificate(root.Certificate); err == nil {
			pool.AddCertWithConstraint(cert, root.Constraint)
		}
	}
	x509.SetFallbackRoots(pool)
}

// hasOnlyPrivateRoots reports whether SSL_CERT_FILE is set on a Linux system that has none of the bundles. It returns false if
// SSL_CERT_DIR is set as well, because the operator has then chosen all roots, as on any other system.
func hasOnlyPrivateRoots(bundles []string) bool {
	if runtime.GOOS != "linux" || os.Getenv("SSL_CERT_FILE") == "" || os.Getenv("SSL_CERT_DIR") != "" {
		return false
	}
	return !slices.ContainsFunc(bundles, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}
