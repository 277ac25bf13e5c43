package webhook

import (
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
