package webhook

import (
	"net/http"
	"testing"
)

func TestWhichHeadersHaveASecret(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		provider, secret string
		dropped, kept    []string
	}{
		{"postmark", "postmark:json",
			[]string{"json", "Bearer json", "anNvbg==", "https://me:json@in.example/", "/in?p=%6Ason&a=1", `{"p":"json"}`, basic("me:json")},
			[]string{"application/json", "postmark", "jsonl", "a=jsonl", "a json parser"}},
		{"postmark", "u:1", []string{"1", basic("u:1"), "https://u:1@in.example/"}, []string{"t=1,v1=11", "1.1 proxy", "10.0.0.1", "attempt 1"}},
		{"postmark", "key-as-the-user:", []string{"Token key-as-the-user"}, []string{"", "key"}},
		{"meta", "the-app-secret|the-verify-token", []string{"/?t=the-verify-token", "the-app-secret"}, []string{"the-app"}},
		{"braintree", "the-public-key|the-private-key", []string{"the-private-key"}, []string{"the-public-key"}},
		{"stripe", "whsec_0123456789", []string{"is 0123456789"}, []string{"whsec_"}},
		{"gitlab", "a secret 😀", []string{"a+secret+%F0%9F%98%80", `a secret \ud83d\ude00`}, []string{"a secret", `\ud83d%zz\`}},
	} {
		for want, values := range [][]string{c.dropped, c.kept} {
			for _, value := range values {
				h := http.Header{"X-Copy": {value}}
				if withSecret(c.provider, c.secret).DropSecrets(h); len(h) != want {
					t.Errorf("%q with the secret %q: kept %v", value, c.secret, h)
				}
			}
		}
	}
	h := http.Header{"X-My-Long-Secret": {"1"}}
	if withSecret("gitlab", "my-long-secret").DropSecrets(h); len(h) != 0 {
		t.Errorf("kept %v", h)
	}
}

func BenchmarkDropSecrets(b *testing.B) {
	s := withSecret("stripe", "whsec_0123456789abcdefghijklmnopqrstuv")
	h := http.Header{
		"Stripe-Signature": {"t=1700000000,v1=4a5a14b5c2e11e6a4a1c12c52e0706bc1669cc5d0251cd8c20651cfb6aaba94a"},
		"User-Agent":       {"Stripe/1.0 (+https://stripe.com/docs/webhooks)"}, "Content-Type": {"application/json; charset=utf-8"},
		"Accept": {"*/*; q=0.5, application/xml"}, "Cache-Control": {"no-cache"}, "X-Forwarded-For": {"203.0.113.7"},
	}
	b.ReportAllocs()
	for b.Loop() {
		s.DropSecrets(h)
	}
}
