package webhooks

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestStrayPercentSigns sends Twilio's webhooks to each node. Twilio signs the URL, so a webhook is accepted only if the leader
// sees the query exactly as it was sent.
func TestStrayPercentSigns(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, followers := range []string{"redirect", "forward"} {
		t.Run(followers, func(t *testing.T) {
			c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--followers="+followers)
			key := c.NewTenant("acme", 0).Key
			for _, name := range []string{"default", "two"} {
				c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
					"provider": "twilio", "name": name, "secrets": []string{"the-token-of-" + name},
				}, new(json.RawMessage))
			}
			for _, n := range c.Nodes {
				checkWebhookQueries(t, n, key)
				for _, query := range []string{"scope=s&key=50%", "scope=s&key=k&discount=50%"} {
					a := harness.UntilTold(func() harness.Answer {
						return harness.NewClient(n.URL(), key).Call(http.MethodGet, "/v1/record?"+query, nil)
					})
					assert.Equal(t, n.Name+": the record "+query, a.Code, "invalid_field")
				}
			}
		})
	}
}

func checkWebhookQueries(t *testing.T, n *harness.Node, apiKey string) {
	t.Helper()
	for path, key := range map[string]string{"/v1/t/acme/webhooks/twilio?": "", "/v1/webhooks/twilio?": apiKey} {
		for _, tt := range []struct{ query, source, want string }{
			{"discount=50%", "default", "accepted"},
			{"%=%zz&a=%41%4&b=50%25", "default", "accepted"},
			{"utm_source=50%", "default", "accepted"},
			{"ticket=50%", "default", "accepted"},
			{"ticket=123&ticket=456", "default", "accepted"},
			{"ticket=123&source=two&%74icket=456", "two", "accepted"},
			{"a=1;source=two", "default", "accepted"},
			{"source=two&discount=50%", "two", "accepted"},
			{"discount=50%&source=tw%6F", "two", "accepted"},
			{"source=two&discount=50%", "default", "400 invalid_signature"},
			{"source=three&discount=50%", "default", "404 not_found"},
			{"source=two%", "two", "400 invalid_field"},
			{"discount=50%&source=%zz", "default", "400 invalid_field"},
		} {
			target := path + tt.query
			mac := hmac.New(sha1.New, []byte("the-token-of-"+tt.source))
			mac.Write([]byte(n.URL() + target + "MessageSidSM1"))
			a := harness.UntilTold(func() harness.Answer {
				return harness.NewClient(n.URL(), key).Call(http.MethodPost, target, []byte("MessageSid=SM1"),
					"Content-Type", "application/x-www-form-urlencoded",
					"X-Twilio-Signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
			})
			got := fmt.Sprint(a.Status, " ", a.Code)
			if a.Status/100 == 2 {
				got = "accepted"
			}
			assert.Equal(t, n.Name+": "+target, got, tt.want)
		}
	}
}
