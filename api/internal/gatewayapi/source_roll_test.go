package gatewayapi_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec/codectest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// rolledAnswer holds the fields of a source that change when its signing secret is rolled.
type rolledAnswer struct{ SigningSecret, PreviousSigningSecretEndsAt string }

// roll rolls the signing secret of src_1, and returns the answer.
func roll(t *testing.T, s *apitest.Server, key, body string) (a rolledAnswer) {
	t.Helper()
	w := apitest.Call(t, s, "POST", apitest.SourcesPath+"/src_1/signing-secret", body, apitest.AsTenant(key))
	apitest.MustHaveStatus(t, "roll "+body, w, 200)
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil {
		t.Fatalf("decoding the response %s: %v", w.Body, err)
	}
	return a
}

// previousEnds is when the previous signing secret of src_1 ends, as GET shows it.
func previousEnds(t *testing.T, s *apitest.Server, key string) string {
	t.Helper()
	var a rolledAnswer
	w := apitest.Call(t, s, "GET", apitest.SourcesPath+"/src_1", "", apitest.AsTenant(key))
	apitest.MustHaveStatus(t, "showing the source", w, 200)
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil {
		t.Fatalf("decoding the response %s: %v", w.Body, err)
	}
	if a.SigningSecret != "" {
		t.Fatalf("GET shows the signingSecret %q, want none", a.SigningSecret)
	}
	return a.PreviousSigningSecretEndsAt
}

// wantSigning decrypts and checks the present and the previous signing secret of src_1.
func wantSigning(t *testing.T, n *fakenode.Node, key *envelope.DataKey, present, previous string) {
	t.Helper()
	src := n.Directory().Source(1, "src_1")
	for _, c := range []struct {
		sealed []byte
		want   string
	}{{src.SigningSecret, present}, {src.Previous.Sealed, previous}} {
		if c.want == "" && c.sealed == nil {
			continue
		}
		if plain, err := key.Open("source/src_1/signing", c.sealed); err != nil || string(plain) != c.want {
			t.Errorf("it signs with %q, %v, want %q", plain, err, c.want)
		}
	}
}

func TestRollSigningSecret(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		"":                          "2026-11-21T12:00:00.000Z",
		`{}`:                        "2026-11-21T12:00:00.000Z",
		`{"overlapSeconds":null}`:   "2026-11-21T12:00:00.000Z",
		`{"overlapSeconds":1}`:      "2026-11-20T12:00:01.000Z",
		`{"overlapSeconds":604800}`: "2026-11-27T12:00:00.000Z",
		`{"overlapSeconds":0}`:      "",
	} {
		n, s, key := newSourceNode(t)
		first := roll(t, s, key, `{"overlapSeconds":0}`).SigningSecret
		a := roll(t, s, key, body)
		assert.Equal(t, "previousSigningSecretEndsAt in the response to roll "+body, a.PreviousSigningSecretEndsAt, want)
		assert.Equal(t, "previousSigningSecretEndsAt of GET after roll "+body, previousEnds(t, s, key), want)
		if a.SigningSecret == first {
			t.Errorf("signing secret after roll %s = %q, want a new one", body, a.SigningSecret)
		}
		previous := first
		if want == "" {
			previous = ""
		}
		wantSigning(t, n, dataKeyOf(t, s, n), a.SigningSecret, previous)
	}
}

// TestRollAgain: a second roll ends the previous secret early only if the request asks for that.
func TestRollAgain(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	first := roll(t, s, key, `{"overlapSeconds":0}`).SigningSecret
	second := roll(t, s, key, `{"overlapSeconds":3600}`).SigningSecret
	n.Advance(3_599 * time.Second)
	w := apitest.Call(t, s, "POST", apitest.SourcesPath+"/src_1/signing-secret", "", apitest.AsTenant(key))
	doc := apitest.WantProblem(t, w, problem.LimitReached)
	for _, part := range []string{
		"expires at 2026-11-20T13:00:00.000Z", "overlapSeconds 0", "nothing was changed", `"limit":1`,
	} {
		assert.Contains(t, "problem of a roll during the overlap", doc, part)
	}
	wantSigning(t, n, dataKeyOf(t, s, n), second, first)
	apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", `{"raw":true}`, apitest.AsTenant(key))
	assert.Equal(t, "end of the previous secret after another change", previousEnds(t, s, key), "2026-11-20T13:00:00.000Z")
	third := roll(t, s, key, `{"overlapSeconds":0}`).SigningSecret
	wantSigning(t, n, dataKeyOf(t, s, n), third, "")
	assert.Equal(t, "end of the previous secret after a roll without overlap", previousEnds(t, s, key), "")
	fourth := roll(t, s, key, `{"overlapSeconds":60}`).SigningSecret
	n.Advance(time.Minute)
	n.Apply()
	assert.Equal(t, "end of the previous secret after the overlap", previousEnds(t, s, key), "")
	wantSigning(t, n, dataKeyOf(t, s, n), fourth, "")
	fifth := roll(t, s, key, "").SigningSecret
	wantSigning(t, n, dataKeyOf(t, s, n), fifth, fourth)
}

// TestRivalRolls: another request rolls the secret after this request has read the source, and before it writes the source.
func TestRivalRolls(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	rival := *n.Directory().Source(1, "src_1")
	rival.SigningSecret = []byte("the rival's")
	n.Rivals = []fsm.Command{fsm.PutSource{Source: rival, IfRevision: rival.Revision, OverlapMs: 1_000}}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", apitest.SourcesPath+"/src_1/signing-secret", "", apitest.AsTenant(key)), problem.LimitReached)
	if got := n.Directory().Source(1, "src_1").SigningSecret; string(got) != "the rival's" {
		t.Errorf("signing secret = %q, want %q", got, "the rival's")
	}
}

func TestRollsMalformed(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	before := len(n.Proposed())
	const bounds = "overlapSeconds must be between 0 and 604800"
	for _, r := range slices.Concat(codectest.NotJSON[1:], []codectest.Refusal{ // skip the empty body, which this route accepts
		{"", `{"overlapSeconds":-1}`, problem.InvalidField, bounds},
		{"", `{"overlapSeconds":604801}`, problem.InvalidField, bounds},
		{"", `{"overlapSeconds":99999999999999999999}`, problem.InvalidField, bounds},
		{"", `{"overlapSeconds":1.5}`, problem.InvalidField, "overlapSeconds is not an integer"},
		{"", `{"overlapSeconds":"24h"}`, problem.InvalidField, "overlapSeconds is not an integer"},
		{"", `{"overlapSeconds":1,"overlapSeconds":1}`, problem.InvalidJSON, ""},
	}) {
		for _, as := range []struct{ under, credentials string }{
			{apitest.SourcesPath, apitest.AsTenant(key)}, {"/v1/admin/tenants/demo/sources", apitest.AsAdmin},
		} {
			doc := apitest.WantProblem(t, apitest.Call(t, s, "POST", as.under+"/src_1/signing-secret", r.Body, as.credentials), r.Kind)
			assert.Contains(t, "problem of "+shortBody(r.Body), doc, r.Detail)
		}
	}
	assert.Equal(t, "number of proposed commands", len(n.Proposed()), before)
}

// TestRewrapKeepsBothSigningSecrets: both secrets are encrypted under the tenant's data key, and a rewrap changes only how
// that key is wrapped.
func TestRewrapKeepsBothSigningSecrets(t *testing.T) {
	t.Parallel()
	lines, _ := kekLines(2)
	before, both, after := vaultOf(t, lines[1]), vaultOf(t, lines...), vaultOf(t, lines[0])
	n, key := fakenode.New(t, "n1")
	addSource(t, n, before, 1, "src_1")
	old := apitest.NewServer(t, n, func(c *api.Config) { c.Vault = before })
	first := roll(t, old, key, `{"overlapSeconds":0}`).SigningSecret
	second := roll(t, old, key, "").SigningSecret
	if a := callRewrap(t, apitest.NewServer(t, n, func(c *api.Config) { c.Vault = both })); a.Rewrapped != 1 {
		t.Fatalf("rewrap = %+v, want one rewrapped key", a)
	}
	tenant := n.Directory().Tenant(1)
	if _, err := before.DataKey(tenant.PublicID, []byte(tenant.DataKey)); err == nil {
		t.Error("the old key-encryption key still decrypts the tenant's data key, want an error")
	}
	wantSigning(t, n, dataKeyOf(t, apitest.NewServer(t, n, func(c *api.Config) { c.Vault = after }), n), second, first)
}

// TestRollsTellNothing checks that later responses, the audit log and the proposed commands contain no signing secret.
func TestRollsTellNothing(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	var shown strings.Builder
	var secrets []string
	for _, body := range []string{`{"overlapSeconds":0}`, "", `{"overlapSeconds":0}`} {
		secret := strings.TrimPrefix(roll(t, s, key, body).SigningSecret, "whsec_")
		secrets = append(secrets, secret, string(unbase64(t, secret)))
		for _, w := range []*httptest.ResponseRecorder{
			apitest.Call(t, s, "POST", apitest.SourcesPath+"/src_1/signing-secret", `{"overlapSeconds":-1}`, apitest.AsTenant(key)),
			apitest.Call(t, s, "GET", apitest.SourcesPath, "", apitest.AsTenant(key)),
		} {
			shown.WriteString(w.Body.String())
		}
	}
	shown.WriteString(apitest.Call(t, s, "GET", apitest.AuditPath, "", apitest.AsAdmin).Body.String())
	for _, c := range n.Proposed() {
		fmt.Fprintf(&shown, "%s", fsm.Encode(c.Command))
	}
	for _, secret := range secrets {
		if strings.Contains(shown.String(), secret) {
			t.Errorf("%q is shown", secret)
		}
	}
	for _, part := range []string{"previousSigningSecretEndsAt", "source.update"} { // proves that the test searches the right text
		if !strings.Contains(shown.String(), part) {
			t.Errorf("the searched text lacks %q, want it there", part)
		}
	}
}
