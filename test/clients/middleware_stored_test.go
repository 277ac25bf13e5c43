package clients

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// storedRecord is a record as a middleware has left it in the cluster.
type storedRecord struct {
	Key, Fingerprint string
	Status           int64
	Headers, Body    json.RawMessage
}

// lock claims the record as the middleware did. The returned function saves the record's result.
func (r storedRecord) lock(t *testing.T, tn tenant) (complete func()) {
	t.Helper()
	claim := types.Claim{Scope: httpScope, Key: r.Key, Fingerprint: r.Fingerprint, Owner: "release", LockMs: new(patience.Milliseconds())}
	granted, err := tn.ClaimRecord(t.Context(), claim)
	assert.Must(t, err)
	return func() {
		t.Helper()
		_, err := tn.CompleteRecord(t.Context(), types.Completion{
			Scope: httpScope, Key: r.Key, Token: granted.Token, Status: r.Status, Headers: r.Headers, Body: r.Body,
		})
		assert.Must(t, err)
	}
}

// TestMiddlewareReadsStoredRecords gives each framework the records that the Go middleware of 55f02ef (late 0.4) saved. They lack
// the header syllecta-request, so only the raw fingerprint identifies a request. The file lists them by principal. Never change it.
func TestMiddlewareReadsStoredRecords(t *testing.T) {
	t.Parallel()
	var records map[string]storedRecord
	assert.Must(t, json.Unmarshal(assert.MustGet(os.ReadFile("testdata/records_55f02ef.json")), &records))
	eachFramework(t, func(t *testing.T, _ string, line []string) {
		tn := newTenant(t)
		server := tn.start(t, line...).line(t)
		for _, path := range []string{"/plain", "/most"} {
			send := func(r httpRequest) *exchange { return begin(t, server+path, r, created).finish(t) }
			for _, same := range []httpRequest{
				{Principal: "json" + path, Suffix: "?b=1&a=2", Body: new(`{"b": 1, "a": 2}`)},
				{Principal: "long" + path, Padding: 1 << 20, ContentType: "text/plain"},
			} {
				other := httpRequest{Principal: same.Principal}
				complete := records[same.Principal].lock(t, tn)
				send(same).wantProblem(t, 409)
				send(other).wantProblem(t, 422)
				complete()
				send(same).wantReplay(t, created.Body)
				send(other).wantProblem(t, 422)
			}
		}

		complete := records["large"].lock(t, tn)
		complete()
		begin(t, server+"/plain", httpRequest{Principal: "large"}, created).finish(t).wantNotKept(t)
	})
}

// TestMiddlewareLeavesOutStoredHeaders replays a record with headers that releases up to 0.16.0 saved.
func TestMiddlewareLeavesOutStoredHeaders(t *testing.T) {
	t.Parallel()
	eachFramework(t, func(t *testing.T, _ string, line []string) {
		tn := newTenant(t)
		server := tn.start(t, line...).line(t)
		headers := map[string]string{"content-type": "application/json; charset=utf-8", "syllecta-body": "json"}
		for _, name := range unreplayedHeaders {
			headers[name] = "stale"
		}
		complete := storedRecord{
			Key:         sha256Hex("ann")[:32] + ":k",
			Fingerprint: sha256Hex("POST", "/plain", "", "application/json", `{"amount":1}`),
			Status:      int64(created.Status),
			Headers:     assert.MustGet(json.Marshal(headers)),
			Body:        created.Body,
		}.lock(t, tn)
		complete()
		begin(t, server+"/plain", httpRequest{Principal: "ann"}, created).finish(t).wantReplay(t, created.Body)
	})
}
