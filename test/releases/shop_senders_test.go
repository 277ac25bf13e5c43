package releases

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

const (
	sendersSources  = "/v1/admin/tenants/senders/sources"
	sendersWebhooks = "/v1/t/senders/webhooks/generic"
)

// addSenderJobs makes nodes of both releases return a challenge from a header in a JSON field, accept events without a body, and
// acknowledge them with an empty response. Leaders of both releases deliver those events.
func (s *shop) addSenderJobs(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			s.delivered.Store(r.Header.Get("X-Id"), true)
		}
	}))
	t.Cleanup(service.Close)
	s.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "senders"})
	s.ok(t, "POST "+sendersSources, admin, object{
		"provider": "generic", "secrets": []string{providerSecret}, "callbackUrl": service.URL, "raw": true,
		"options": object{
			"token":         object{"header": "X-Pin", "idHeader": "X-Id"},
			"challenge":     object{"header": "X-Challenge", "field": "verification"},
			"emptyResponse": true,
		},
	})
	s.wantSameState(t) // each node responds to a challenge from its own copy of the source
	s.jobs = append(s.jobs,
		&job{name: "challenge", do: s.sendChallenge, kept: s.sendChallenge},
		&job{name: "bodiless", do: s.sendWithoutBody, kept: s.arrived},
	)
}

func (s *shop) sendChallenge(value string) error {
	got, err := s.call("GET "+sendersWebhooks, http.Header{"X-Challenge": {value}}, nil)
	if err != nil {
		return err
	}
	if got["verification"] != value {
		return fmt.Errorf("the response to a challenge is %v, want %s in the field verification", got, value)
	}
	return nil
}

func (s *shop) sendWithoutBody(id string) error {
	status, response, err := s.callRaw("POST "+sendersWebhooks, http.Header{"X-Pin": {providerSecret}, "X-Id": {id}}, nil)
	if err != nil {
		return err
	}
	if status != http.StatusOK || len(response) != 0 {
		return fmt.Errorf("the response to %s is %d %q, want 200 without a body", id, status, response)
	}
	return nil
}
