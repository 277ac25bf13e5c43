package recordapi_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestSaveWithoutATokenRespectsAnotherCallersLock(t *testing.T) {
	t.Parallel()
	const lost, saved = `"code":"lock_lost"`, `"ok":true`
	for _, c := range []struct{ name, claim, save, want string }{
		{"another owner", `"owner":"B"`, `"owner":"A"`, lost},
		{"another owner as a number", `"owner":"2"`, `"owner":1`, lost},
		{"another owner with the same fingerprint", `"owner":"B","fingerprint":"f"`, `"owner":"A","fingerprint":"f"`, lost},
		{"another fingerprint", `"fingerprint":"g"`, `"fingerprint":"f"`, lost},
		{"the same owner with another fingerprint", `"owner":"A","fingerprint":"g"`, `"owner":"A","fingerprint":"f"`, lost},

		{"the same owner and fingerprint", `"owner":"A","fingerprint":"f"`, `"owner":"A","fingerprint":"f"`, saved},
		{"a save that names nothing", `"owner":"B","fingerprint":"g"`, `"owner":null,"fingerprint":""`, saved},
		{"a claim that named nothing", `"owner":null`, `"owner":"A","fingerprint":"f"`, saved},
		{"a fingerprint with an older client's suffix", `"fingerprint":"f#0123456789abcdef"`, `"fingerprint":"f"`, saved},
		{"values that no claim can have", `"owner":"B","fingerprint":"g"`, `"owner":{},"fingerprint":"` + strings.Repeat("f", 300) + `"`, saved},
	} {
		for _, age := range []time.Duration{0, time.Hour} {
			t.Run(fmt.Sprint(c.name, " after ", age), func(t *testing.T) {
				k := newOneKey(t, fsm.FeatureLevel, false)
				assert.Contains(t, "the claim", k.claim(c.claim), `"locked":true`)
				k.node.Advance(age)
				assert.Contains(t, "the save", k.save(c.save+`,"body":"of A"`), c.want)
				assert.Equal(t, "whether a retry gets the result", strings.Contains(k.claim(c.claim), "of A"), c.want == saved)
			})
		}
	}
}

// save skips the comparison with openapi.json, which does not describe the alternative formats.
func (k *oneKey) save(fields string) string {
	r := httptest.NewRequest("PUT", "/v1/record", strings.NewReader(`{"scope":"s","key":"k",`+fields+`}`))
	r.Header.Set("Authorization", "Bearer "+k.apiKey)
	w := httptest.NewRecorder()
	k.server.ServeHTTP(w, r)
	return w.Body.String()
}

func TestSaveByOwnerWorksAsBeforeElsewhere(t *testing.T) {
	t.Parallel()
	k := newOneKey(t, fsm.FeatureLevel, false)
	assert.Contains(t, "a save without a lock", k.save(`"owner":"A","body":1`), `"ok":true`)
	assert.Contains(t, "its repetition by another owner", k.save(`"owner":"B","body":1`), `"ok":true`)

	k = newOneKey(t, fsm.FeatureLevel, false)
	assert.Contains(t, "a save with the token", k.save(k.block()+`,"owner":"B","fingerprint":"g","body":1`), `"ok":true`)
}

func TestRetryWithTheTTLOfAnEarlierPlan(t *testing.T) {
	t.Parallel()
	const month, tooLong = `"ttlSeconds":2592000`, "ttlSeconds must be between 1 and 604800, not 2592000"
	moveToStarter := func(k *oneKey) { k.node.Apply(fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: fsm.StarterPlan}) }
	for _, batched := range []bool{false, true} {
		t.Run(fmt.Sprint("batched ", batched), func(t *testing.T) {
			k := newOneKey(t, fsm.FeatureLevel, batched)
			assert.Contains(t, "the first claim", k.claim(month+`,"owner":"A","fingerprint":"f"`), `"locked":true`)
			moveToStarter(k)
			assert.Contains(t, "the holder's repetition", k.claim(month+`,"owner":"A"`), `"locked":true`)
			assert.Contains(t, "a retry during the work", k.claim(month), `"locked":false`)
			k.node.Advance(time.Hour)
			assert.Contains(t, "a takeover", k.claim(month), `"status":400`, tooLong)

			k.save(`"owner":"A","body":"paid"`)
			k.node.Advance(29 * 24 * time.Hour)
			assert.Contains(t, "a retry", k.claim(month+`,"fingerprint":"f"`), `"body":"paid"`)
			assert.Contains(t, "another request", k.claim(month+`,"fingerprint":"g"`), `"code":"fingerprint_mismatch"`)

			k.node.Advance(2 * 24 * time.Hour)
			assert.Contains(t, "a claim of the free key", k.claim(month), `"code":"invalid_field"`, tooLong)
			assert.Contains(t, "a claim within the limit", k.claim(`"ttlSeconds":604800`), isFree)
		})
	}
}

func TestTooLongATTLFailsOnlyItsOwnClaim(t *testing.T) {
	t.Parallel()
	k := newOneKey(t, fsm.FeatureLevel, false)
	claims := `{"records":[{"scope":"s","key":"k","ttlSeconds":2592001},` + apitest.ClaimOf(1) + `]}`
	w := apitest.Call(t, k.server, "POST", "/v1/records", claims, apitest.AsTenant(k.apiKey))
	assert.Contains(t, "the results", w.Body.String(), "between 1 and 2592000, not 2592001", `"locked":true`)
}

func TestImpossibleTTLIsToldTheTenantsLimit(t *testing.T) {
	t.Parallel()
	for _, ttl := range []string{"0", "2592000000"} {
		k := newOneKey(t, fsm.FeatureLevel, false)
		assert.Contains(t, "the response", k.claim(`"ttlSeconds":`+ttl), "ttlSeconds must be between 1 and 2592000, not "+ttl)
	}
}
