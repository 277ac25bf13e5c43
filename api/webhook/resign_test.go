package webhook

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// Each provider that signs a time is signed afresh so that its own rules accept the webhook a day later, with another secret.
func TestResignedWebhooksAreAcceptedLate(t *testing.T) {
	t.Parallel()
	const url, ofSource, ofApplication = "https://app.example/hooks", "whsec_00ff00ff00ff", "whsec_11ee11ee11ee"
	arrived := time.Unix(1_800_000_000, 0)
	var resigned []string
	for _, p := range Providers() {
		source := Source{Provider: p.Name, Secrets: []string{ofSource}}
		if CheckResign(source) != nil {
			continue
		}
		resigned = append(resigned, p.Name)
		r, err := TestRequest(source, "test_1", url, arrived)
		if err != nil {
			t.Fatalf("%s: %v", p.Name, err)
		}

		r.ReceivedAt = arrived.Add(24 * time.Hour)
		key, err := Resign(source, &r, ofApplication, "test_1")
		if err != nil {
			t.Fatalf("%s: %v", p.Name, err)
		}
		if key != nil { // as a delivery does
			r.Header.Set("Webhook-Id", "evt_1")
			r.Header.Set("Webhook-Timestamp", unixSeconds.format(r.ReceivedAt))
			r.Header.Set("Webhook-Signature", SignStandard(key, "evt_1", r.ReceivedAt, r.Body))
		}
		if _, err := Accept(Source{Provider: p.Name, Secrets: []string{ofApplication}}, r); err != nil {
			t.Errorf("%s: the application refuses the webhook: %v", p.Name, err)
		}
		if _, err := Accept(source, r); !errors.Is(err, ErrInvalidSignature) {
			t.Errorf("%s: with the source's secret, the error is %v, want ErrInvalidSignature", p.Name, err)
		}
	}
	want := strings.Fields("generic gitlab hubspot linear mailgun paddle slack standardwebhooks stripe zendesk zoom")
	if slices.Sort(resigned); !slices.Equal(resigned, want) {
		t.Errorf("signed afresh: %q, want %q", resigned, want)
	}
}

func TestWhyResigningIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		source Source
		want   error
	}{
		{Source{Provider: "github"}, errSignsNoTime},
		{Source{Provider: "shopify"}, errSignsNoTime},
		{Source{Provider: "generic", HMAC: &HMAC{Header: "Sig", IDOfBody: true}}, errSignsNoTime},
		{Source{Provider: "paypal"}, errSignsPrivately},
		{Source{Provider: "telegram"}, errSignsNothing},
		{Source{Provider: "generic", Token: &Token{Query: "key"}}, errSignsNothing},
	} {
		if _, err := Resign(c.source, &Request{Header: http.Header{}}, "secret", "id"); !errors.Is(err, c.want) {
			t.Errorf("%+v: the error is %v, want %v", c.source, err, c.want)
		}
	}
}
