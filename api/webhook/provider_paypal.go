package webhook

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	paypalID        = "PAYPAL-TRANSMISSION-ID"
	paypalTime      = "PAYPAL-TRANSMISSION-TIME"
	paypalSignature = "PAYPAL-TRANSMISSION-SIG"
	paypalCertURL   = "PAYPAL-CERT-URL"
	paypalAlgorithm = "PAYPAL-AUTH-ALGO"
)

// maxCertificates bounds a chain of certificates.
const maxCertificates = 8

func configuredPayPal(s Source) error {
	switch {
	case s.WebhookID == "":
		return errors.New("webhookId is missing; set it to the ID that PayPal's dashboard shows for the webhook")
	case s.Certificates == nil:
		return errors.New("PayPal's certificates cannot be fetched here")
	default:
		return nil
	}
}

// verifyPayPal verifies an RSA signature over the transmission's id and time, the webhook's id, and the CRC-32 of the
// body. The request names the URL of the certificate.
//
// Offline verification is impossible, because the certificate must be fetched from PayPal.
//
// The signature is weak. It is easy to make another body with the same CRC-32, so anybody who has seen a genuine request can
// send a forged one. Where that matters, ask PayPal for the event (POST /v1/notifications/verify-webhook-signature, or GET
// /v1/notifications/webhooks-events/{id}).
//
// The transmission's time is checked only if the source has a Tolerance, because PayPal documents no maximum age.
func verifyPayPal(s Source, r Request) (int, error) {
	id := r.header(paypalID)
	at := r.header(paypalTime)
	signature, err := strictBase64.DecodeString(r.header(paypalSignature))
	certURL := r.header(paypalCertURL)
	if err != nil || id == "" || at == "" {
		return noSecret, ErrInvalidSignature
	}
	if r.header(paypalAlgorithm) != "SHA256withRSA" || !paypalURL.MatchString(certURL) {
		return noSecret, ErrInvalidSignature
	}
	chain, err := s.Certificates(certURL)
	if err != nil {
		return noSecret, fmt.Errorf("%w: fetching PayPal's certificate: %w", ErrUnavailable, err)
	}
	key, ok := paypalKey(s, r, chain)
	if !ok {
		return noSecret, ErrInvalidSignature
	}
	checksum := strconv.FormatUint(uint64(crc32.ChecksumIEEE(r.Body)), 10)
	digest := sha256.Sum256([]byte(strings.Join([]string{id, at, s.WebhookID, checksum}, "|")))
	if rsa.VerifyPKCS1v15(key, crypto.SHA256, digest[:], signature) != nil {
		return noSecret, ErrInvalidSignature
	}
	if s.Tolerance > 0 && !fresh(at, rfc3339, r.ReceivedAt, s.Tolerance) {
		return noSecret, ErrInvalidSignature
	}
	return 0, nil
}

// paypalURL matches the URLs of PayPal's certificates, such as
// https://api.paypal.com/v1/notifications/certs/CERT-360caa42-fca2a594-df8cd2d5. It allows no other host, path, port or
// query. Otherwise a request could name a certificate of its own, or make the node fetch any URL.
var paypalURL = regexp.MustCompile(`^https://([a-z0-9-]+\.)*paypal\.com/v1/notifications/certs/[A-Za-z0-9_-]{1,64}$`)

func isPayPalHost(host string) bool {
	if strings.Trim(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-") != "" {
		return false
	}
	host = strings.ToLower(host)
	return host == "paypal.com" || strings.HasSuffix(host, ".paypal.com")
}

// paypalKey returns the public key of the first certificate in chain. That certificate must belong to a PayPal host, and
// must chain up to a trusted root at the time when the request was received.
func paypalKey(s Source, r Request, chain []*x509.Certificate) (*rsa.PublicKey, bool) {
	if len(chain) == 0 || len(chain) > maxCertificates || slices.Contains(chain, nil) {
		return nil, false
	}
	leaf := chain[0]
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots: s.Roots, Intermediates: intermediates, CurrentTime: r.ReceivedAt,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil || !isPayPalCertificate(leaf) {
		return nil, false
	}
	key, ok := leaf.PublicKey.(*rsa.PublicKey)
	return key, ok
}

func isPayPalCertificate(leaf *x509.Certificate) bool {
	for _, name := range leaf.DNSNames {
		if isPayPalHost(strings.TrimPrefix(name, "*.")) {
			return true
		}
	}
	return len(leaf.DNSNames) == 0 && isPayPalHost(leaf.Subject.CommonName)
}
