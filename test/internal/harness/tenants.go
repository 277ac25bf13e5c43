package harness

import (
	"encoding/json"
	"net/http"

	"github.com/syllecta/syllecta/test/testcluster"
)

// Tenant is a customer with one API key.
type Tenant struct {
	ID   string `json:"id"`
	Slug string `json:"slug"`
	Key  string `json:"-"`
	// keyID is the key's public id.
	keyID string
}

// NewTenant creates a tenant and a key through the leader. A monthlyClaims of 0 is no limit.
func (c *Cluster) NewTenant(slug string, monthlyClaims int64) Tenant {
	c.T.Helper()
	var t Tenant
	c.Admin(http.MethodPost, "/v1/admin/tenants", map[string]any{"slug": slug, "monthlyClaims": monthlyClaims}, &t)
	var key struct{ ID, Secret string }
	c.Admin(http.MethodPost, "/v1/admin/tenants/"+slug+"/keys", map[string]any{"name": "test"}, &key)
	t.Key = key.Secret
	t.keyID = key.ID
	c.Keys = append(c.Keys, t.Key)
	return t
}

// Usage is how many claims a tenant was granted this month.
func (c *Cluster) Usage(slug string) int64 {
	c.T.Helper()
	var t struct{ Usage struct{ Claims int64 } }
	c.Admin(http.MethodGet, "/v1/admin/tenants/"+slug, nil, &t)
	return t.Usage.Claims
}

// Admin calls the admin API of the leader, and decodes the response into out. It repeats a request that was refused with
// 503, and ends the test after any other failure.
func (c *Cluster) Admin(method, path string, in, out any) {
	c.T.Helper()
	var body []byte
	if in != nil {
		body = Encode(in)
	}
	var a Answer
	testcluster.Eventually(c.T, method+" "+path+" succeeds", func() bool {
		a = NewClient(c.Leader().URL(), AdminToken).Following().Call(method, path, body)
		return a.Outcome != Refused || a.Status != http.StatusServiceUnavailable
	}, func() string { return a.String() })
	if a.Outcome != OK {
		c.T.Fatalf("%s %s: %v", method, path, a)
	}
	if err := json.Unmarshal(a.Body, out); err != nil {
		c.T.Fatalf("%s %s: %v: %s", method, path, err, a.Body)
	}
}
