package releases

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// addListenerJobs makes nodes of both releases propose and apply temporary destinations, their removal, events for a single
// destination, and a secret to re-sign with. It also lets a listener fetch attempts through nodes of both releases.
func (s *shop) addListenerJobs(t *testing.T) {
	s.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "listeners"})
	created := s.ok(t, "POST /v1/admin/tenants/listeners/sources", admin, object{
		"provider": "stripe", "secrets": []string{providerSecret}, "callbackUrl": s.callbackURL,
		"raw": true, "resignSecret": "whsec_of-the-application",
	})
	destinations := fmt.Sprint("/v1/admin/tenants/listeners/sources/", created["id"], "/destinations")
	s.jobs = append(s.jobs,
		&job{name: "listen", do: func(id string) error { return s.listenOnce(destinations, id) }, kept: s.arrived},
		&job{name: "payload", do: func(id string) error { return s.sendTestPayload(destinations, id) }, kept: s.arrived})
}

// listenOnce adds a temporary destination, fetches its copy of a webhook, and removes the destination.
func (s *shop) listenOnce(destinations, id string) error {
	name := "listen_" + id
	if err := s.addTemporary(admin, destinations, name); err != nil {
		return err
	}
	if _, err := s.fromStripe("listeners", object{"id": id, "type": "invoice.paid"}); err != nil {
		return err
	}
	destination := destinations + "/" + name
	if err := testcluster.Poll(func() error { return s.fetchAttempt(admin, destination, id) }); err != nil {
		return err
	}
	return s.removeTemporary(admin, destination)
}

// addTemporary takes a conflict for success, because a request whose response was lost is sent again.
func (s *shop) addTemporary(token, destinations, name string) error {
	// If a node stops while it passes an attempt on, the attempt times out and is repeated.
	settings := object{"name": name, "callbackUrl": "listener", "timeoutSeconds": 2, "retryDelaysSeconds": []int{1, 1, 1, 1, 1}}
	got, err := s.call("POST "+destinations, bearer(token), settings)
	if got["status"] == float64(http.StatusConflict) {
		return nil
	}
	return err
}

// removeTemporary takes a missing destination for success, for the same reason.
func (s *shop) removeTemporary(token, destination string) error {
	got, err := s.call("DELETE "+destination, bearer(token), nil)
	if got["status"] == float64(http.StatusNotFound) {
		return nil
	}
	return err
}

// fetchAttempt asks for an attempt as a listener does, and fails unless the attempt has the event with this id.
func (s *shop) fetchAttempt(token, destination, id string) error {
	got, err := s.call("POST "+destination+"/listen", bearer(token), object{})
	if err != nil {
		return err
	}
	attempt, ok := got["attempt"].(object)
	if !ok {
		return fmt.Errorf("the listener has got no attempt for %s", id)
	}
	body, err := base64.StdEncoding.DecodeString(fmt.Sprint(attempt["body"]))
	if err != nil {
		return err
	}
	var event struct{ ID string }
	if err := json.Unmarshal(body, &event); err != nil {
		return err
	}
	if event.ID != id {
		return fmt.Errorf("the listener has got the event %s, want %s", event.ID, id)
	}
	response := object{"attemptId": attempt["id"], "status": http.StatusOK}
	_, err = s.call("POST "+destination+"/listen", bearer(token), object{"response": response, "last": true})
	return err
}

// sendTestPayload sends a test event that only the source's first destination gets.
func (s *shop) sendTestPayload(destinations, id string) error {
	payload, err := json.Marshal(object{"id": id, "type": "invoice.paid"})
	if err != nil {
		return err
	}
	_, err = s.call("POST "+destinations+"/default/test", bearer(admin), object{"body": payload})
	return err
}
