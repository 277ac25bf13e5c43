package webhook

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestHubSpotsPlainHashesTolerateNothing: whoever has seen such a hash can compute that of a longer body.
func TestHubSpotsPlainHashesTolerateNothing(t *testing.T) {
	t.Parallel()
	const genuine, padding = `[{"eventId":1}]`, "\x80\x00\x00\x01\x08"
	for _, body := range []string{genuine, genuine + padding + `[{"eventId":2}]`, `[7]`, `[{"portalId":2}]`} {
		for version, before := range map[string]string{"v1": "", "v2": http.MethodPost + post("").URL} {
			for _, raw := range []bool{false, true} {
				r := post(body, hubspotSignature, sha256Hex(hush+before+body), hubspotVersion, version)
				r.Raw = raw
				what := fmt.Sprintf("%s, raw %t: %q", version, raw, body)
				_, err := Accept(withSecret("hubspot", hush), r)
				if body == genuine {
					assert.NoError(t, what, err)
				} else {
					assert.ErrorIs(t, what, err, ErrUnreadable)
				}
			}
		}
	}
}

// TestRawRefusesAMovedBeginning: these signatures still fit when the body's first bytes are moved to what is signed before it.
func TestRawRefusesAMovedBeginning(t *testing.T) {
	t.Parallel()
	for provider, header := range map[string]string{"discord": discordTimestamp, "sendgrid": sendgridTimestamp, "hubspot": "", "square": ""} {
		s := anySigned(t, provider, `[{"id":"1"}]`)
		s.request.Raw, s.request.Body = true, s.request.Body[1:]
		if header == "" {
			s.request.URL += "["
		} else {
			s.request.Header.Set(header, s.request.header(header)+"[")
		}
		if _, err := Accept(s.source, s.request); !errors.Is(err, ErrUnreadable) {
			t.Errorf("%s: %v", provider, err)
		}
	}
}

// TestOneAdyenSignatureIsOneEvent: the signature does not say which field a colon belongs to.
func TestOneAdyenSignatureIsOneEvent(t *testing.T) {
	t.Parallel()
	read := func(fields string) Event {
		const rest = `,"pspReference":"P","eventCode":"CAPTURE","success":"true","additionalData":{"hmacSignature":"SIGNATURE"}}`
		return acceptedEvents(t, anySigned(t, "adyen", "{"+fields+rest))[0]
	}
	genuine := read(`"merchantAccountCode":"Shop","merchantReference":"order:7"`)
	moved := read(`"merchantAccountCode":"Shop:order","merchantReference":"7"`)
	if genuine.ID != moved.ID || genuine.Distinction != moved.Distinction {
		t.Errorf("%s/%s and %s/%s", genuine.ID, genuine.Distinction, moved.ID, moved.Distinction)
	}
}
