package api_test

import (
	"crypto/tls"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
)

func TestConfig(t *testing.T) {
	t.Parallel()
	if _, err := api.New(api.Config{}); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, func(c *api.Config) {
		c.MaxRecordTTL, c.PublicURL = time.Hour, &url.URL{Scheme: "https", Host: "in.example"}
	})
	apitest.Call(t, s, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(key))
	if got := n.Proposed()[0].Command.(fsm.Claim).TTLMs; got != time.Hour.Milliseconds() {
		t.Errorf("the default TTL is %d ms under a maximum of an hour", got)
	}
	if s.Config.AdminToken != "" || s.Config.Redirects {
		t.Errorf("the admin token is kept, or followers redirect despite a public URL: %+v", s.Config)
	}
	reg := prometheus.NewRegistry()
	for detail, cfg := range map[string]api.Config{
		"shorter than 16 bytes":                {AdminToken: "123456789012345"},
		"not allowed in a bearer token":        {AdminToken: "1234567890123456 "},
		"body limit":                           {MaxRecordBodyBytes: 1<<20 + 1},
		"maximum TTL":                          {MaxRecordTTL: 11 * 366 * 24 * time.Hour},
		"default TTL":                          {DefaultTTL: 31 * 24 * time.Hour},
		"default lease":                        {DefaultLease: time.Millisecond},
		"follower mode":                        {Followers: "proxy"},
		"request timeout":                      {RequestTimeout: -1},
		"leader wait time":                     {LeaderWait: -1},
		"connection limit":                     {MaxConnections: -1},
		"failed authentications":               {FailedAuthPerSecond: 1_000_001},
		"requests per second for each address": {RequestsPerAddress: -1},
		"between 0 and 1000000":                {RequestsPerAddress: 1_000_001},
		"TLS has no certificate":               {TLS: &tls.Config{}},
		"a Gatherer is required":               {Metrics: prometheus.WrapRegistererWith(nil, reg)},
		"not between 1 and 1048":               {MaxRecordBodyBytes: -1},
	} {
		if _, err := api.New(cfg); err == nil || !strings.Contains(err.Error(), detail) {
			t.Errorf("%s: %v", detail, err)
		}
	}
	if _, err := api.New(api.Config{Metrics: reg}); err != nil {
		t.Error(err)
	}
	if _, err := api.New(api.Config{Metrics: reg}); err == nil {
		t.Error("the same metrics are registered twice")
	}
}
