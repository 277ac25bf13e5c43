package webhook

import (
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestSign compares our signatures with published vectors, and verifies them.
func TestSign(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_700_000_000, 999_999_999)
	const want = "t=1700000000,v1=4a5a14b5c2e11e6a4a1c12c52e0706bc1669cc5d0251cd8c20651cfb6aaba94a"
	if got := SignStripe("whsec_test_secret", []byte(demoBody), now); got != want {
		t.Errorf("Stripe: got %s", got)
	}
	if got := SignGeneric("whsec_test_secret", []byte(demoBody), now); got != want {
		t.Errorf("generic: got %s", got)
	}
	s := vector(t, "Braintree")
	if got := SignBraintree(s.source.Secrets[0], []byte("<notification/>")); string(got) != string(s.request.Body) {
		t.Errorf("Braintree: got %s", got)
	}
	unsigned := adyenTestItem("EVENT", "true", "")
	item := unsigned[len(`{"NotificationRequestItem":`) : len(unsigned)-1]
	if got, err := SignAdyen(adyenTestKey, []byte(item)); err != nil || got != "ipnxGCaUZ4l8TUW75a71/ghd2Fe5ffvX0pV4TLTntIc=" {
		t.Errorf("Adyen: got %s, %v", got, err)
	}
	for secret, item := range map[string]string{"xyz": item, adyenTestKey: "[]", "": item} {
		if got, err := SignAdyen(secret, []byte(item)); err == nil {
			t.Errorf("Adyen signed %s with %q: %s", item, secret, got)
		}
	}
}

func TestProviders(t *testing.T) {
	t.Parallel()
	list := Providers()
	names := []string{"standard-webhooks", "svix"}
	for i, p := range list {
		if i > 0 && p.Name <= list[i-1].Name {
			t.Errorf("%s comes after %s", p.Name, list[i-1].Name)
		}
		names = append(names, p.Name)
		assert.NotEqual(t, p.Name+": Title", p.Title, "")
		assert.NotEqual(t, p.Name+": SignatureHeader", p.SignatureHeader, "")
		assert.NotEqual(t, p.Name+": Signed", p.Signed, "")
		assert.NotEqual(t, p.Name+": ID", p.ID, "")
		assert.NotEqual(t, p.Name+": Secret", p.Secret, "")
		assert.NotEqual(t, p.Name+": SecretAt", p.SecretAt, "")
		if p.Name != "generic" && p.Documentation == "" {
			t.Errorf("%s: where is it documented?", p.Name)
		}
		if !p.IDSigned && p.Gap == "" {
			t.Errorf("%s: an id that is not signed is a gap", p.Name)
		}
	}
	list[0].Name = "changed"
	for _, p := range list {
		for i := range p.Aliases {
			p.Aliases[i] = "changed"
		}
	}
	for _, name := range names {
		if _, known := lookup[name]; !known {
			t.Errorf("%s is not known", name)
		}
	}
	if again, _ := ProviderNamed("svix"); Providers()[0].Name != "adyen" || fmt.Sprint(again.Aliases) != "[standard-webhooks svix]" {
		t.Errorf("the table was changed through its copy: %+v", again)
	}
}
