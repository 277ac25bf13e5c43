package releases

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

const (
	firstAPIVersion  = "2025-09-30.clover"
	secondAPIVersion = "2026-03-25.dahlia"
)

// addVersionJobs makes nodes of both releases propose and apply events in two API versions, duplicates for two destinations, and
// evictions from a history of delivered and unmatched events. No job waits the five minutes after which WarnOfOutage is due.
func (s *shop) addVersionJobs(t *testing.T) {
	s.ok(t, "PUT /v1/admin/plans/short", admin, object{"maxEventBytes": 1 << 16})
	s.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "short", "plan": "short"})
	settings := object{"provider": "stripe", "secrets": []string{providerSecret}, "callbackUrl": s.callbackURL, "eventTypes": []string{"*.paid"}}
	s.ok(t, "POST /v1/admin/tenants/short/sources", admin, settings)
	source := fmt.Sprint("/v1/admin/tenants/shop/sources/", s.ok(t, "POST /v1/admin/tenants/shop/sources", admin, settings)["id"])
	s.ok(t, "POST "+source+"/destinations", admin, object{"name": "second", "callbackUrl": s.callbackURL})

	versionsKept := func(id string) error {
		if err := s.knowsBothVersions(source); err != nil {
			return err
		}
		return s.arrived(id)
	}
	s.jobs = append(s.jobs,
		&job{name: "versions", do: s.sendInTwoVersions, kept: versionsKept},
		&job{name: "history", do: s.addToHistory, kept: s.arrived})
}

func (s *shop) fromStripe(tenant string, event object) (object, error) {
	body, _ := json.Marshal(event)
	now := time.Now().Unix()
	mac := hmac.New(sha256.New, []byte(providerSecret))
	fmt.Fprintf(mac, "%d.%s", now, body)
	header := http.Header{"Stripe-Signature": {fmt.Sprintf("t=%d,v1=%x", now, mac.Sum(nil))}}
	return s.call("POST /v1/t/"+tenant+"/webhooks/stripe", header, event)
}

func (s *shop) sendInTwoVersions(id string) error {
	if _, err := s.fromStripe("shop", object{"id": id, "type": "invoice.paid", "api_version": firstAPIVersion}); err != nil {
		return err
	}
	got, err := s.fromStripe("shop", object{"id": id, "type": "invoice.paid", "api_version": secondAPIVersion})
	if got["cached"] != true {
		return fmt.Errorf("%s in another API version got %v, %v; want a duplicate", id, got, err)
	}
	return nil
}

func (s *shop) knowsBothVersions(source string) error {
	got, err := s.call("GET "+source, bearer(admin), nil)
	if err != nil {
		return err
	}
	intake, _ := got["intake"].(object)
	if want := []string{firstAPIVersion, secondAPIVersion}; fmt.Sprint(intake["mixedVersions"]) != fmt.Sprint(want) {
		return fmt.Errorf("the source has the API versions %v, want %v", intake["mixedVersions"], want)
	}
	return nil
}

// addToHistory sends an unmatched event and a delivered one. It waits for the delivery, so that no backlog meets the plan's limit.
func (s *shop) addToHistory(id string) error {
	var filler strings.Builder // it is random, because a node compresses payloads
	for filler.Len() < 4<<10 {
		filler.WriteString(rand.Text())
	}
	if _, err := s.fromStripe("short", object{"id": id + "-unmatched", "type": "invoice.created", "filler": filler.String()}); err != nil {
		return err
	}
	if _, err := s.fromStripe("short", object{"id": id, "type": "invoice.paid", "filler": filler.String()}); err != nil {
		return err
	}
	return s.arrived(id)
}
