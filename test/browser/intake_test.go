package browser

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// addIntake returns a source that refuses all webhooks, and one that has a duplicate with another payload.
func addIntake(t *testing.T, d *dev, destination string) (refusing, repeating string) {
	ctx, admin := t.Context(), d.admin.ForTenant("demo")
	add := func(name, secret string) *types.Source {
		return assert.MustGet(admin.CreateSource(ctx, types.NewSource{
			Provider: "generic", Name: name, Secrets: []string{secret},
			SourceSettings: types.SourceSettings{
				CallbackURL: &destination, Dedupe: "id", Options: &types.SourceOptions{HMAC: &types.HMAC{Header: "Signature"}},
			},
		}))
	}
	send := func(node int, to *types.Source, body, encoding string) {
		mac := hmac.New(sha256.New, []byte("the right secret"))
		mac.Write([]byte(body))
		r := assert.MustGet(http.NewRequestWithContext(ctx, "POST", d.Nodes[node].URL+to.IngressPath, strings.NewReader(body)))
		r.Header.Set("Signature", hex.EncodeToString(mac.Sum(nil)))
		r.Header.Set("Content-Encoding", encoding)
		assert.MustGet(http.DefaultClient.Do(r)).Body.Close()
	}
	wrong, right := add("wrong", "another secret"), add("right", "the right secret")
	send(0, right, `{"id":"1","attempt":1}`, "identity")
	send(0, right, `{"id":"1","attempt":2}`, "identity")
	for node := range d.Nodes {
		send(node, wrong, `{"id":"1"}`, "identity")
	}
	leader := assert.MustGet(d.admin.Cluster(ctx)).LeaderURL
	// Followers refuse an encoded body themselves, and count it once they know the source.
	if !testcluster.Holds(func() bool {
		for node := range d.Nodes {
			if d.Nodes[node].URL != leader {
				send(node, wrong, "{}", "gzip")
			}
		}
		return slices.ContainsFunc(assert.MustGet(admin.Source(ctx, wrong.ID, types.SourceQuery{})).Intake.Refusals,
			func(r types.Refusal) bool { return r.Reason == "unreadable" })
	}) {
		t.Fatal("the refusals of the followers are not shown")
	}
	return wrong.ID, right.ID
}

// addMismatch returns a source that rejects all webhooks because its options lack the signature's prefix.
func addMismatch(t *testing.T, d *dev, destination string) string {
	source := assert.MustGet(d.admin.ForTenant("demo").CreateSource(t.Context(), types.NewSource{
		Provider: "generic", Name: "notion", Secrets: []string{"the right secret"},
		SourceSettings: types.SourceSettings{
			CallbackURL: &destination, Options: &types.SourceOptions{HMAC: &types.HMAC{Header: "X-Notion-Signature"}},
		},
	}))
	const body = `{"id":"1"}`
	mac := hmac.New(sha256.New, []byte("the right secret"))
	mac.Write([]byte(body))
	for range 3 {
		r := assert.MustGet(http.NewRequestWithContext(t.Context(), "POST", d.Nodes[0].URL+source.IngressPath, strings.NewReader(body)))
		r.Header.Set("X-Notion-Signature", "sha256="+hex.EncodeToString(mac.Sum(nil)))
		assert.MustGet(http.DefaultClient.Do(r)).Body.Close()
	}
	return source.ID
}
