package webhook

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"testing"
	"time"
)

func TestRefusalsOfAllProvidersAreExplained(t *testing.T) {
	t.Parallel()
	outdated := 0
	for _, sample := range allSamples(t) {
		s, r := sample.source, sample.request
		if got, err := Accept(s, r); err != nil || got.Handshake {
			continue
		}
		if !LooksSigned(s, r) {
			t.Errorf("%s does not look signed", sample.name)
		}
		if LooksSigned(s, Request{Method: "POST", Header: http.Header{"User-Agent": {"scanner"}}, Body: []byte("{}")}) {
			t.Errorf("%s: a scanner looks signed", sample.name)
		}
		r.ReceivedAt = r.ReceivedAt.Add(48 * time.Hour)
		if _, err := Accept(s, r); !errors.Is(err, ErrInvalidSignature) {
			continue
		}
		if outdated++; !Outdated(s, r) {
			t.Errorf("%s is not outdated after two days", sample.name)
		}
		if r.Body = append([]byte(" "), r.Body...); Outdated(s, r) {
			t.Errorf("%s with another body is only outdated", sample.name)
		}
	}
	if outdated == 0 {
		t.Error("no sample has a timestamp")
	}
}

// Some senders encode the hexadecimal digest in base64 again. The result has the length of a SHA-512, but no option fits it.
func TestBase64OfAHexDigestIsNoSHA512(t *testing.T) {
	t.Parallel()
	sum := sha256.Sum256([]byte("any"))
	signature := base64.StdEncoding.EncodeToString([]byte(hex.EncodeToString(sum[:])))
	s := Source{Provider: "generic", HMAC: &HMAC{Header: "X-Signature", Encoding: "base64"}}
	r := Request{Header: http.Header{"X-Signature": {signature}}, Body: []byte("{}")}
	if got := MismatchOf(s, r); got != headerUnreadable {
		t.Errorf("MismatchOf = %q, want %q", got, headerUnreadable)
	}
}
