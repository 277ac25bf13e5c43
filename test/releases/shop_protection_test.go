package releases

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	erasingTenant   = "/v1/admin/tenants/erasing"
	suspendedTenant = "/v1/admin/tenants/suspended"
)

// addProtectionJobs makes nodes of both releases block, reconcile, withdraw and release protected locks, hold the events of a
// suspended tenant, and replace the ids of erased events.
func (s *shop) addProtectionJobs(t *testing.T) {
	for _, slug := range []string{"erasing", "suspended"} {
		s.ok(t, "POST /v1/admin/tenants", admin, object{"slug": slug})
		source := object{"provider": "stripe", "secrets": []string{providerSecret}, "callbackUrl": s.callbackURL}
		s.ok(t, "POST /v1/admin/tenants/"+slug+"/sources", admin, source)
	}
	s.ok(t, "PATCH "+suspendedTenant, admin, object{"status": "suspended"})
	s.jobs = append(s.jobs,
		&job{name: "reconciled", do: s.reconcile, kept: s.resultKept},
		&job{name: "released", do: s.blockAndRelease, kept: s.onlyTheListedLockIsFree},
		&job{name: "suspended", do: s.sendWhileSuspended, kept: s.isHeld},
		&job{name: "erased", do: s.sendAndErase, kept: s.erasedIsDuplicate},
	)
}

// protectedLock is a claim that must be granted. option is atMostOnce or reconcile.
func (s *shop) protectedLock(key, owner, option string, lease time.Duration) error {
	claim := object{"scope": "s", "key": key, "owner": owner, "lockMs": lease.Milliseconds(), option: true}
	got, err := s.call("POST /v1/record", bearer(s.apiKey), claim)
	if err == nil && got["atMostOnce"] != true {
		err = fmt.Errorf("%s got %v, want a protected lock", key, got)
	}
	return err
}

func (s *shop) isBlocked(key string) error {
	if got, err := s.claim(key, "rival", time.Hour); got["code"] != "key_blocked" {
		return fmt.Errorf("a claim of %s got %v, %v; want key_blocked", key, got, err)
	}
	return nil
}

// block lets a protected lock of each key lapse.
func (s *shop) block(keys ...string) error {
	for _, key := range keys {
		err := s.protectedLock(key, "first", "atMostOnce", time.Second)
		// If a node stops before it responds, the lock can lapse before the claim is repeated.
		if err != nil && s.isBlocked(key) != nil {
			return err
		}
	}
	return testcluster.Poll(func() error { return s.isBlocked(keys[len(keys)-1]) })
}

// reconcile takes a blocked key over twice. The first reconciler withdraws, and the second one saves without its token.
func (s *shop) reconcile(key string) error {
	if err := s.block(key); err != nil {
		return err
	}
	if err := s.protectedLock(key, "second", "reconcile", time.Hour); err != nil {
		return err
	}
	if _, err := s.call("POST /v1/record/release", bearer(s.apiKey), object{"scope": "s", "key": key, "owner": "second"}); err != nil {
		return err
	}
	if err := s.isBlocked(key); err != nil {
		return err
	}

	if err := s.protectedLock(key, "third", "reconcile", time.Hour); err != nil {
		return err
	}
	saveAs := func(owner string) (object, error) {
		return s.call("PUT /v1/record", bearer(s.apiKey), object{"scope": "s", "key": key, "owner": owner, "body": key})
	}
	if got, err := saveAs("second"); got["status"] != float64(http.StatusConflict) {
		return fmt.Errorf("the former holder of %s saved, and got %v, %v", key, got, err)
	}
	_, err := saveAs("third")
	return err
}

// blockAndRelease blocks two keys, and names one of them in a bulk release.
func (s *shop) blockAndRelease(key string) error {
	if err := s.block(key+"-unlisted", key+"-listed"); err != nil {
		return err
	}
	got, err := s.call("GET /v1/records?state=lapsed&scope=s&prefix="+key+"-listed", bearer(s.apiKey), nil)
	found, _ := got["records"].([]any)
	if err != nil || len(found) != 1 {
		return fmt.Errorf("the lapsed locks of %s are %v, %v; want one", key, got, err)
	}
	lock := found[0].(object)
	listed := object{"key": lock["key"], "fence": lock["fence"], "leaseEndsAt": lock["leaseEndsAt"]}
	_, err = s.call("POST /v1/releases", bearer(s.apiKey), object{"scope": "s", "locks": []object{listed}})
	return err
}

func (s *shop) onlyTheListedLockIsFree(key string) error {
	if _, err := s.lock(key+"-listed", "second", time.Hour); err != nil {
		return err
	}
	return s.isBlocked(key + "-unlisted")
}

// eventsWithID returns a tenant's events that have a provider's id.
func (s *shop) eventsWithID(tenant, id string) ([]any, error) {
	got, err := s.call("GET "+tenant+"/events?id="+url.QueryEscape(id), bearer(admin), nil)
	events, _ := got["events"].([]any)
	return events, err
}

func (s *shop) sendWhileSuspended(id string) error {
	_, err := s.fromStripe("suspended", object{"id": id, "type": "invoice.paid"})
	return err
}

func (s *shop) isHeld(id string) error {
	events, err := s.eventsWithID(suspendedTenant, id)
	if err != nil || len(events) != 1 || events[0].(object)["status"] != "held" {
		return fmt.Errorf("the suspended tenant has %v, %v; want the held event %s", events, err, id)
	}
	return nil
}

func (s *shop) sendAndErase(id string) error {
	got, err := s.fromStripe("erasing", object{"id": id, "type": "invoice.paid"})
	if err != nil {
		return err
	}
	events, err := s.eventsWithID(erasingTenant, id)
	if err != nil || len(events) != 1 {
		return fmt.Errorf("%s got %v, and is listed as %v, %v", id, got, events, err)
	}
	_, err = s.call("POST "+erasingTenant+"/erasures", bearer(admin), object{"eventIds": []any{events[0].(object)["eventId"]}})
	return err
}

func (s *shop) erasedIsDuplicate(id string) error {
	if got, err := s.fromStripe("erasing", object{"id": id, "type": "invoice.paid"}); got["cached"] != true {
		return fmt.Errorf("a duplicate of the erased event %s got %v, %v", id, got, err)
	}
	if events, err := s.eventsWithID(erasingTenant, id); err != nil || len(events) > 0 {
		return fmt.Errorf("the id %s finds %v, %v; want no event", id, events, err)
	}
	return nil
}
