package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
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
		sendsSecret := strings.HasPrefix(p.Signed, "none;") || p.Name == "gitlab"
		if !sendsSecret {
			assert.Equal(t, p.Name+" signs by "+p.Signed+": CanTest", p.CanTest(), strings.Contains(p.Signed+p.Secret, "HMAC"))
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
			what := fmt.Sprintf("%+v", s)
			if !checkOneEvent(t, what, got, err) {
				continue
			}
			assert.HasSuffix(t, what+": type", got.Events[0].Type, TestType)
			assert.NotEqual(t, what+": id", got.Events[0].ID, seen)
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

// The body of each provider's test event stands for a payload that a user has saved. No secret is needed to read it.
func TestOwnPayloadOfEachProvider(t *testing.T) {
	t.Parallel()
	at := time.Unix(1_800_000_000, 0)
	bodies := map[string]string{
		"paypal":   `{"id":"WH-1","event_type":"PAYMENT.CAPTURE.COMPLETED","resource":{}}`,
		"sendgrid": `[{"sg_event_id":"1","event":"delivered"}]`,
		"discord":  `{"id":"1","type":2,"application_id":"2"}`,
	}
	for _, p := range Providers() {
		if p.CanTest() {
			special := map[string]string{"braintree": "public|00ff", "postmark": "user:00ff", "meta": "00ff|verify"}
			source := withSecret(p.Name, cmp.Or(special[p.Name], "00ff00ff00ff"))
			r, err := TestRequest(source, "test_1", "https://in.example/", at)
			if err != nil {
				t.Fatalf("%s: %v", p.Name, err)
			}
			bodies[p.Name] = string(r.Body)
		}
	}
	for provider, body := range bodies {
		r, e, err := ReadTestPayload(Source{Provider: provider}, []byte(body), "own_1", "invoice.paid", at)
		if assert.NoError(t, provider, err) {
			assert.Equal(t, provider+": id", e.ID, "own_1")
			assert.Equal(t, provider+": raw type", e.RawType, "invoice.paid")
			assert.Equal(t, provider+": body", string(r.Body), body)
		}
	}
}

func TestOwnPayloadKeepsItsType(t *testing.T) {
	t.Parallel()
	stripe := Source{Provider: "stripe"}
	_, e, err := ReadTestPayload(stripe, []byte(`{"id":"evt_real","type":"payment_intent.succeeded"}`), "own_1", "", time.Now())
	if assert.NoError(t, "read the payload", err) {
		assert.Equal(t, "id", e.ID, "own_1")
		assert.Equal(t, "raw type", e.RawType, "payment_intent.succeeded")
		assert.Equal(t, "type", e.Type, "payment.succeeded")
	}
	_, e, err = ReadTestPayload(stripe, []byte(`{"type":"invoice.paid"}`), "own_1", "", time.Now())
	if err != nil || e.RawType != "invoice.paid" {
		t.Errorf("without an id, the event is %+v, and the error %v", e, err)
	}
	if _, _, err := ReadTestPayload(stripe, []byte(`{"id":`), "own_1", "", time.Now()); !errors.Is(err, ErrUnreadable) {
		t.Errorf("for broken JSON, the error is %v, want ErrUnreadable", err)
	}
}

// Each event of a Meta batch repeats the JSON around it, so splitting these bodies would take more than 30 MB.
// The test is not parallel, because it counts the allocations of the whole process.
func TestOwnPayloadRejectsBatchBeforeSplitting(t *testing.T) {
	const (
		whatsapp = `{"object":"whatsapp_business_account","entry":[{"changes":[{"field":"messages","value":{"note":%q,%q:[%s]}}]}]}`
		page     = `{"object":"page","entry":[{"note":%q,%q:[%s]}]}`
		maxBytes = 8 << 20
	)
	items := strings.TrimSuffix(strings.Repeat(`{"id":"1"},`, 300), ",")
	for array, format := range map[string]string{"statuses": whatsapp, "message_echoes": whatsapp, "messaging": page} {
		t.Run(array, func(t *testing.T) {
			body := fmt.Appendf(nil, format, strings.Repeat("x", 100_000), array, items)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, _, err := ReadTestPayload(Source{Provider: "meta"}, body, "own_1", "", time.Now())
			runtime.ReadMemStats(&after)
			if !errors.Is(err, ErrUnreadable) {
				t.Errorf("error = %v, want ErrUnreadable", err)
			}
			allocated := after.TotalAlloc - before.TotalAlloc
			t.Logf("allocated %d bytes for a body of %d", allocated, len(body))
			if allocated > maxBytes {
				t.Errorf("allocated %d bytes, want at most %d", allocated, maxBytes)
			}
		})
	}
}

func TestOwnPayloadHasGitLabsEventHeader(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ body, rawType, want string }{
		{`{"object_kind":"merge_request"}`, "", "Merge Request Hook"},
		{`{"object_kind":"build"}`, "", "Job Hook"},
		{`{"object_kind":"note","event_type":"confidential_note"}`, "", "Confidential Note Hook"},
		{`{"event_name":"user_create"}`, "", "System Hook"},
		{`{}`, "tag_push", "Tag Push Hook"},
		{`{"event_name":"user_add_to_group"}`, "Member Hook", "Member Hook"},
	} {
		r, _, err := ReadTestPayload(Source{Provider: "gitlab"}, []byte(c.body), "own_1", c.rawType, time.Now())
		if got := r.Header.Get("X-Gitlab-Event"); err != nil || got != c.want {
			t.Errorf("%s: the header is %q and the error %v, want %q", c.body, got, err, c.want)
		}
	}
}

func TestOwnFormLosesItsFinalNewline(t *testing.T) {
	t.Parallel()
	const form = "MessageSid=SM1&MessageStatus=sent"
	for body, want := range map[string]string{form + "\n": form, form + "\r\n\r\n": form, "{}\n": "{}\n"} {
		for _, provider := range []string{"twilio", "slack"} {
			r, e, err := ReadTestPayload(Source{Provider: provider}, []byte(body), "own_1", "", time.Now())
			what := fmt.Sprintf("%s, %q", provider, body)
			if assert.NoError(t, what, err) {
				assert.Equal(t, what+": body", string(r.Body), want)
				assert.Lacks(t, what+": payload", string(e.Payload), `\n`)
			}
		}
	}
}
