package releases

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// addOutageJobs makes nodes of both releases propose and apply declined locks, attempts in an outage and forced removals.
// The job "filter" covers the filter version of an event.
func (s *shop) addOutageJobs(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(down.Close)
	source := s.ok(t, "POST /v1/admin/tenants/shop/sources", admin, object{"provider": "generic", "name": "split",
		"secrets": []string{providerSecret}, "callbackUrl": s.callbackURL, "orderBy": "/type"})
	destinations := fmt.Sprint("/v1/admin/tenants/shop/sources/", source["id"], "/destinations")
	s.jobs = append(s.jobs,
		&job{name: "decline", do: s.declineAndRetry, kept: s.resultKept},
		&job{name: "outage", do: func(id string) error { return s.removeInOutage(destinations, down.URL, id) }, kept: s.arrived})
}

// declineAndRetry renews a lock with `declined`, and takes it over. A leader of 0.17.0 writes that field to the log, and
// today's leader ignores it.
func (s *shop) declineAndRetry(key string) error {
	claim := func(owner string) (object, error) {
		body := object{"scope": "s", "key": key, "owner": owner, "fingerprint": "card", "lockMs": time.Hour.Milliseconds()}
		got, err := s.call("POST /v1/record", bearer(s.apiKey), body)
		if err == nil && got["locked"] != true {
			err = fmt.Errorf("%s is not granted: %v", key, got)
		}
		return got, err
	}
	first, err := claim("first")
	if err != nil {
		return err
	}
	decline := object{"scope": "s", "key": key, "token": first["token"], "lockMs": 1000, "declined": true}
	if _, err := s.call("POST /v1/record/renew", bearer(s.apiKey), decline); err != nil {
		return err
	}
	var second object
	if err := testcluster.Poll(func() (err error) { second, err = claim("second"); return err }); err != nil {
		return err
	}
	if second["takeover"] != true {
		return fmt.Errorf("the second claim of %s is not a takeover: %v", key, second)
	}
	return s.finish(key, second)
}

// removeInOutage adds a destination that is down, waits for an attempt of an ordered event there, and removes the destination by force.
// A request whose response was lost is sent again, so a conflict and a missing destination also mean success.
func (s *shop) removeInOutage(destinations, downURL, id string) error {
	got, err := s.call("POST "+destinations, bearer(admin), object{"name": id, "callbackUrl": downURL})
	if err != nil && got["status"] != float64(http.StatusConflict) {
		return err
	}
	if _, err := s.signedWebhook("?source=split", providerSecret, id); err != nil {
		return err
	}
	if err := testcluster.Poll(func() error { return s.wasAttempted(id) }); err != nil {
		return err
	}
	got, err = s.call("DELETE "+destinations+"/"+id+"?force=true", bearer(admin), nil)
	if got["status"] == float64(http.StatusNotFound) {
		return nil
	}
	return err
}

func (s *shop) wasAttempted(destination string) error {
	got, err := s.call("GET /v1/admin/tenants/shop/events?destination="+destination, bearer(admin), nil)
	if err != nil {
		return err
	}
	events, _ := got["events"].([]any)
	if len(events) != 1 || events[0].(object)["attempts"] == 0.0 {
		return fmt.Errorf("the destination %s has had no attempt: %v", destination, got)
	}
	return nil
}
