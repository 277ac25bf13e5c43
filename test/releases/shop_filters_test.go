package releases

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// addFilterJobs makes nodes of both releases propose and apply the commands of filters and deletions.
func (s *shop) addFilterJobs(t *testing.T) {
	s.ok(t, "POST /v1/admin/tenants/shop/sources", admin, object{"provider": "generic", "name": "filtered", "secrets": []string{providerSecret},
		"callbackUrl": s.callbackURL, "filter": object{"/id": []string{"*-wanted"}}, "orderBy": "/id"})
	s.jobs = append(s.jobs,
		&job{name: "filter", do: s.sendFiltered, kept: s.onlyWantedArrived},
		&job{name: "deletion", do: s.saveAndDelete, kept: s.stayedDeleted})
}

func (s *shop) sendFiltered(id string) error {
	for _, suffix := range []string{"-refused", "-wanted"} {
		if _, err := s.signedWebhook("?source=filtered", providerSecret, id+suffix); err != nil {
			return err
		}
	}
	return nil
}

func (s *shop) onlyWantedArrived(id string) error {
	if err := s.arrived(id + "-wanted"); err != nil {
		return err
	}
	if _, ok := s.delivered.Load(id + "-refused"); ok {
		return fmt.Errorf("%s-refused has passed the filter", id)
	}
	return nil
}

func (s *shop) saveAndDelete(key string) error {
	if err := s.claimAndSave(key + "/saved"); err != nil {
		return err
	}
	begun, err := s.call("POST /v1/admin/tenants/shop/deletions", bearer(admin), object{"scope": "s", "prefix": key + "/"})
	if err != nil {
		return err
	}
	return testcluster.Poll(func() error {
		if got, err := s.call(fmt.Sprint("GET /v1/deletions/", begun["id"]), bearer(admin), nil); got["status"] != "done" {
			return fmt.Errorf("the deletion of %s is %v, %v", key, got, err)
		}
		return nil
	})
}

// stayedDeleted claims the record again, which a result would prevent.
func (s *shop) stayedDeleted(key string) error { return s.claimAndSave(key + "/saved") }
