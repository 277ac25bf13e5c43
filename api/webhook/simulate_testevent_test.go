package webhook

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestTestEventsAreAccepted: by their source alone, and each as an event of its own.
func TestTestEventsAreAccepted(t *testing.T) {
	t.Parallel()
	const secret, url = "00ff00ff00ff", "https://in.example/hook?source=eu"
	public := "whpk_" + strings.Repeat("A", 43) + "="
	at := time.Unix(1_800_000_000, 0)
	sources := []Source{
		{Provider: "gitlab", Secrets: []string{"whsec_" + secret}},
		{Provider: "svix", Secrets: []string{secret, public}},
		{Provider: "square", NotificationURL: "https://gateway.example/in?a=b"},
		{Provider: "generic", HMAC: &HMAC{Header: "Sig", Prefix: "x=", Key: "hex", IDPointer: "/a/i~1d", TypePointer: "/a/kind"}},
		{Provider: "generic", Token: &Token{Header: "Key", Prefix: "key=", IDHeader: "Id", TypePointer: "/a/kind"}},
		{Provider: "generic", Token: &Token{Query: "k"}},
		{Provider: "generic", HMAC: &HMAC{Header: "Sig", Label: "s", IDOfBody: true}},
		{Provider: "generic", HMAC: &HMAC{Header: "Sig", Signed: "{url}{id}{timestamp}{body}", IDHeader: "Id", TypeHeader: "Kind",
			TimestampHeader: "At", TimestampFormat: "rfc3339"}},
	}
	for _, p := range Providers() {
		if p.SecretName == "" || p.AddressAt == "" {
			t.Errorf("%s lacks the words for its form", p.Name)
		}
		if p.CanTest() != strings.Contains(p.Signed+p.Secret, "HMAC") && !strings.HasPrefix(p.Signed, "none;") && p.Name != "gitlab" {
			t.Errorf("%s signs by %s, and CanTest is %v", p.Name, p.Signed, p.CanTest())
		}
		if strings.HasPrefix(p.Signed, "none;") && !p.CanTest() {
			t.Errorf("%s sends its secret, and cannot be tested", p.Name)
		}
		if p.CanTest() {
			sources = append(sources, Source{Provider: p.Name})
		}
	}
	for _, s := range sources {
		prefix := map[string]string{"braintree": "public|", "postmark": "user:"}[s.Provider]
		suffix := map[string]string{"meta": "|verify"}[s.Provider]
		if s.Secrets == nil {
			s.Secrets = []string{prefix + secret + suffix}
		}
		other := s
		other.Secrets = []string{prefix + "11ee11ee" + suffix}
		seen := ""
		for _, id := range []string{"test_1", "test_2"} {
			r, err := TestRequest(s, id, url, at)
			if err != nil {
				t.Fatalf("%+v: %v", s, err)
			}
			got, err := Accept(s, r)
			if err != nil || len(got.Events) != 1 || !strings.HasSuffix(got.Events[0].Type, TestType) || got.Events[0].ID == seen {
				t.Fatalf("%+v: %+v, %v", s, got, err)
			}
			seen = got.Events[0].ID
			wantSpacesOptional(t, s, url, r)
			if _, err := Accept(other, r); !errors.Is(err, ErrInvalidSignature) {
				t.Errorf("%s with another secret: %v", s.Provider, err)
			}
			kept := KeptHeaders(r.Header)
			if s.DropSecrets(kept); strings.Contains(fmt.Sprint(kept, got.Query, string(got.Events[0].Payload)), secret) {
				t.Errorf("%s: the secret would be stored with the event", s.Provider)
			}
		}
	}
	for _, s := range []Source{{Provider: "paypal"}, {Provider: "svix", Secrets: []string{public}}} {
		if _, err := TestRequest(s, "test_1", url, at); !errors.Is(err, ErrCannotSign) {
			t.Errorf("%s: %v", s.Provider, err)
		}
	}
}

// wantSpacesOptional stores the secret of a webhook with a space around it. The webhook must still verify, and so must one that is
// signed with the space. A provider whose secrets cannot have the space never gets it: the API drops it.
func wantSpacesOptional(t *testing.T, s Source, url string, bare Request) {
	t.Helper()
	for _, secret := range []string{s.Secrets[0] + " ", " " + s.Secrets[0]} {
		if s.Secrets = []string{secret}; s.Validate() != nil {
			continue
		}
		spaced, err := TestRequest(s, "test_3", url, bare.ReceivedAt)
		if err != nil {
			t.Fatalf("%s with %q: %v", s.Provider, secret, err)
		}
		for _, r := range []Request{bare, spaced} {
			if _, err := Accept(s, r); err != nil {
				t.Errorf("%s with %q: %v", s.Provider, secret, err)
			}
		}
	}
}
