package releases

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	narrowTenant      = "/v1/admin/tenants/narrow"
	applicationSecret = "secret-of-the-application"
)

// addPermissionJobs makes nodes of both releases propose and apply API keys and sign-in links with the narrow webhook permissions,
// temporary destinations that belong to a key, replays to them, and withheld response bodies. Leaders of both releases re-sign for
// GitHub. The test payloads and the listeners of all jobs cause the hourly audit entries.
func (s *shop) addPermissionJobs(t *testing.T) {
	s.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "narrow"})
	s.addOwnerJob(t)
	s.addResignJob(t)
	s.addWithheldJob(t)
	s.jobs = append(s.jobs, &job{name: "reader", do: s.grantReading, kept: s.linkKept})
}

// addOwnerJob lets an API key that may only listen receive a replay at its own temporary destination.
func (s *shop) addOwnerJob(t *testing.T) {
	source := s.ok(t, "POST "+narrowTenant+"/sources", admin,
		object{"provider": "stripe", "secrets": []string{providerSecret}, "callbackUrl": s.callbackURL, "raw": true})
	destinations := fmt.Sprint("/v1/sources/", source["id"], "/destinations")
	newKey := func() string {
		return s.ok(t, "POST "+narrowTenant+"/keys", admin, object{"scopes": []string{"webhooks:listen"}})["secret"].(string)
	}
	owner, other := newKey(), newKey()

	replayToOwner := func(id string) error {
		// The webhook comes first, so that only the replay can bring it to the listener.
		if _, err := s.fromStripe("narrow", object{"id": id, "type": "invoice.paid"}); err != nil {
			return err
		}
		name := "listen_" + id
		destination := destinations + "/" + name
		if err := s.addTemporary(owner, destinations, name); err != nil {
			return err
		}
		if got, err := s.call("DELETE "+destination, bearer(other), nil); got["status"] != float64(http.StatusForbidden) {
			return fmt.Errorf("removing %s with another API key: got %v, %v; want 403", name, got, err)
		}
		if _, err := s.call("POST "+narrowTenant+"/replays", bearer(admin), object{"id": id, "toDestination": name}); err != nil {
			return err
		}
		if err := testcluster.Poll(func() error { return s.fetchAttempt(owner, destination, id) }); err != nil {
			return err
		}
		return s.removeTemporary(owner, destination)
	}
	s.jobs = append(s.jobs, &job{name: "owner", do: replayToOwner, kept: s.arrived})
}

// addResignJob sends test payloads to a service that takes only those with GitHub's signature under its own secret.
func (s *shop) addResignJob(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		mac := hmac.New(sha256.New, []byte(applicationSecret))
		mac.Write(body)
		signed := r.Header.Get("X-Hub-Signature-256") == fmt.Sprintf("sha256=%x", mac.Sum(nil))
		var event struct{ ID string }
		if err == nil && signed && json.Unmarshal(body, &event) == nil {
			s.delivered.Store(event.ID, true)
		}
	}))
	t.Cleanup(service.Close)
	source := s.ok(t, "POST "+narrowTenant+"/sources", admin, object{
		"provider": "github", "secrets": []string{providerSecret}, "callbackUrl": service.URL, "raw": true, "resignSecret": applicationSecret,
	})
	destinations := fmt.Sprint(narrowTenant, "/sources/", source["id"], "/destinations")
	s.jobs = append(s.jobs, &job{name: "resign", do: func(id string) error { return s.sendTestPayload(destinations, id) }, kept: s.arrived})
}

// addWithheldJob sends events to a service that rejects each with an explanation. Its address is in callback_allow_cidr, so the
// leader stores only the reason why it withholds that explanation.
func (s *shop) addWithheldJob(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no such order", http.StatusUnprocessableEntity)
	}))
	t.Cleanup(service.Close)
	s.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "failing"})
	s.ok(t, "POST /v1/admin/tenants/failing/sources", admin,
		object{"provider": "stripe", "secrets": []string{providerSecret}, "callbackUrl": service.URL, "retryDelaysSeconds": []int{7200}})

	kept := func(id string) error { return testcluster.Poll(func() error { return s.bodyWithheld(id) }) }
	do := func(id string) error {
		if _, err := s.fromStripe("failing", object{"id": id, "type": "invoice.paid"}); err != nil {
			return err
		}
		return kept(id)
	}
	s.jobs = append(s.jobs, &job{name: "withheld", do: do, kept: kept})
}

func (s *shop) bodyWithheld(id string) error {
	const events = "/v1/admin/tenants/failing/events"
	list, err := s.call("GET "+events+"?id="+id, bearer(admin), nil)
	found, _ := list["events"].([]any)
	if len(found) != 1 {
		return fmt.Errorf("the search for %s: got %v, %v; want one event", id, list, err)
	}
	event, err := s.call(fmt.Sprint("GET ", events, "/", found[0].(object)["eventId"]), bearer(admin), nil)
	attempts, _ := event["attemptLog"].([]any)
	for _, attempt := range attempts {
		if attempt.(object)["answerWithheld"] == "allowed_range" {
			return nil
		}
	}
	return fmt.Errorf("the attempts of %s: got %v, %v; want one with a withheld body", id, attempts, err)
}

// grantReading creates a sign-in link and an API key with webhooks:read. It revokes the key, because a tenant can have only 100.
func (s *shop) grantReading(name string) error {
	scopes := []string{"webhooks:read"}
	link := object{"tenant": "narrow", "name": name, "scopes": scopes, "linkSeconds": 86_400}
	if _, err := s.call("POST /v1/admin/sign-in-links", bearer(admin), link); err != nil {
		return err
	}
	key, err := s.call("POST "+narrowTenant+"/keys", bearer(admin), object{"scopes": scopes})
	if err != nil {
		return err
	}
	reader := bearer(fmt.Sprint(key["secret"]))
	// A follower may not have applied the new key yet.
	if err := testcluster.Poll(func() error { _, err := s.call("GET /v1/sources", reader, nil); return err }); err != nil {
		return err
	}
	if _, err := s.call(fmt.Sprint("DELETE ", narrowTenant, "/keys/", key["id"]), bearer(admin), nil); err != nil {
		return err
	}
	time.Sleep(300 * time.Millisecond) // keeps the links of a slow run below the 2,000 that a tenant stores
	return nil
}

func (s *shop) linkKept(name string) error {
	got, err := s.call("GET /v1/sign-in-links?tenant=narrow", bearer(admin), nil)
	if err != nil {
		return err
	}
	links, _ := got["links"].([]any)
	for _, link := range links {
		if link := link.(object); link["name"] == name && fmt.Sprint(link["scopes"]) == "[webhooks:read]" {
			return nil
		}
	}
	return fmt.Errorf("got %d open links, want %s with webhooks:read among them", len(links), name)
}
