package main

import (
	"crypto/x509"
	"os"
	"runtime"
	"slices"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// systemBundles are the files in which Linux distributions keep the public roots.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
	"/etc/pki/tls/certs/ca-bundle.crt", "/etc/pki/tls/cacert.pem", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
}

// trustPublicRoots supplies the public roots where the system has none, as in the container image. Go would drop these roots as soon as
// SSL_CERT_FILE names a private CA. With SSL_CERT_DIR as well, the operator has chosen all roots, as on any other system.
func trustPublicRoots(bundles []string) {
	pool := x509.NewCertPool()
	if runtime.GOOS == "linux" && os.Getenv("SSL_CERT_FILE") != "" && os.Getenv("SSL_CERT_DIR") == "" &&
		!slices.ContainsFunc(bundles, func(path string) bool { _, err := os.Stat(path); return err == nil }) {
		if private, err := x509.SystemCertPool(); err == nil {
			pool = private
			defer os.Setenv("GODEBUG", os.Getenv("GODEBUG")) // the command of `once` must not inherit the option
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
