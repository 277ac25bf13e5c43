package once

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
)

// outage is a gateway that times out until the cluster returns.
type outage struct{ ends time.Time }

func (o outage) RoundTrip(r *http.Request) (*http.Response, error) {
	status := http.StatusOK
	if time.Now().Before(o.ends) {
		status = http.StatusGatewayTimeout
	}
	return &http.Response{StatusCode: status, Request: r, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func TestAProtectedCallWaitsLongerToFreeItsKey(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		call    Call
		givesUp bool
	}{
		"plain":          {Call{}, true},
		"--at-most-once": {Call{AtMostOnce: true}, false},
		"--reconcile":    {Call{Reconcile: "exit 1"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gateway := &http.Client{Transport: outage{ends: time.Now().Add(2 * flushTime)}}
				c, err := client.New(client.WithServers("http://a"), client.WithAPIKey("k"), client.WithHTTPClient(gateway))
				assert.Must(t, err)
				var stderr strings.Builder
				call := tt.call
				call.Scope, call.Key, call.Lease, call.Stderr = "s", "k", time.Minute, &stderr
				hurried, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := call.claim(hurried, c); err == nil {
					t.Fatal("the claim has got a response")
				}
				call.flush(t.Context(), c)
				assert.Equal(t, "gives up", strings.Contains(stderr.String(), "may still be locked"), tt.givesUp)
				assert.Must(t, c.Flush(t.Context()))
			})
		})
	}
}
