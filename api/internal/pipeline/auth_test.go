package pipeline_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestAPIKeys(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	unknown, _ := apikey.New(bytes.NewReader(bytes.Repeat([]byte("abcdefghij"), 100)))
	revoked, _ := apikey.New(bytes.NewReader(bytes.Repeat([]byte("ABCDEFGHIJ"), 100)))
	n.Apply(fsm.CreateKey{Tenant: 1, PublicID: "key_2", Hash: apikey.Hash(fakenode.KeySecret, revoked)})
	n.Apply(fsm.RevokeKey{Tenant: 1, PublicID: "key_2"})
	s := apitest.NewServer(t, n, nil)
	get := func(headers ...string) string {
		t.Helper()
		w := apitest.Call(t, s, "GET", "/v1/record?scope=s&key=k", "", headers...)
		if w.Code == 200 {
			return ""
		}
		if w.Header().Get("Www-Authenticate") != "Bearer" {
			t.Errorf("no challenge")
		}
		return strings.Replace(apitest.WantProblem(t, w, problem.InvalidAPIKey), w.Header().Get(apitest.RequestIDHeader), "", 1)
	}
	if got := get(apitest.AsTenant(key)); got != "" {
		t.Fatalf("a good key: %s", got)
	}
	forUnknown := get(apitest.AsTenant(unknown))
	assert.Contains(t, "the response to an unknown key", forUnknown, `"send a valid key as Authorization: Bearer ck_…"`)
	assert.Equal(t, "the response to a revoked key", get(apitest.AsTenant(revoked)), forUnknown)

	// Equal responses show that the node neither repeats the secret nor recognizes it.
	forMalformed := get(apitest.AsTenant("<API_KEY>"))
	assert.Contains(t, "the response to a placeholder", forMalformed, "does not have the form of an API key")
	for name, secret := range map[string]string{
		"a cut-off key":    key[:len(key)-1],
		"a wrong checksum": key[:len(key)-1] + "!",
		"a quoted key":     `"` + key + `"`,
		"a long text":      strings.Repeat("k", 10_000),
		"the admin token":  fakenode.AdminToken,
	} {
		assert.Equal(t, "the response to "+name, get(apitest.AsTenant(secret)), forMalformed)
	}
	if n.Asked != 0 {
		t.Error("a leader asked itself for a key")
	}
}

func TestRefusalNamesTheFaultOfTheHeader(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	unknown, _ := apikey.New(bytes.NewReader(bytes.Repeat([]byte("abcdefghij"), 100)))
	for name, c := range map[string]struct{ headers, want string }{
		"no header":      {"X-Api-Key: SECRET", "the Authorization header is missing"},
		"two headers":    {"Authorization: Bearer SECRET\nAuthorization: Bearer SECRET", "more than one Authorization header"},
		"empty":          {"Authorization: ", "does not begin with Bearer and a space"},
		"no scheme":      {"Authorization: SECRET", "does not begin with Bearer and a space"},
		"another scheme": {"Authorization: Basic SECRET", "does not begin with Bearer and a space"},
		"a colon":        {"Authorization: Bearer: SECRET", "does not begin with Bearer and a space"},
		"no secret":      {"Authorization: Bearer", "has nothing after Bearer"},
		"Bearer twice":   {"Authorization: Bearer Bearer SECRET", "has more than one value after Bearer"},
		"a list":         {"Authorization: Bearer SECRET,SECRET", "has more than one value after Bearer"},
	} {
		for _, target := range []string{"/v1/record?scope=s&key=k", "/v1/usage", "/v1/admin/status"} {
			t.Run(name+" at "+target, func(t *testing.T) {
				s := apitest.NewServer(t, n, nil)
				refusalOf := func(secret string) string {
					headers := strings.Split(strings.ReplaceAll(c.headers, "SECRET", secret), "\n")
					w := apitest.Call(t, s, "GET", target, "", headers...)
					refusal := apitest.WantProblem(t, w, problem.InvalidAPIKey)
					return strings.Replace(refusal, w.Header().Get(apitest.RequestIDHeader), "", 1)
				}
				forUnknown := refusalOf(unknown)
				assert.Contains(t, "the refusal", forUnknown, c.want)
				assert.Equal(t, "the refusal of a valid key", refusalOf(key), forUnknown)
				assert.Equal(t, "the refusal of the admin token", refusalOf(fakenode.AdminToken), forUnknown)
			})
		}
	}
}

func TestFollowerAsksForAnUnknownKey(t *testing.T) {
	t.Parallel()
	behind, _ := fakenode.New(t, "n2")
	ahead, key := fakenode.New(t, "n1")
	behind.Machine = fakenode.NewMachine()
	behind.Follow(&cluster.Peer{ID: "n1", HTTPURL: "http://n1", TicketKey: []byte("k")})
	s := apitest.NewServer(t, behind, nil)
	query := "/v1/record?scope=s&key=k&consistency=stale"
	apitest.WantProblem(t, apitest.Call(t, s, "GET", query, "", apitest.AsTenant("ck_malformed")), problem.InvalidAPIKey)
	apitest.WantProblem(t, apitest.Call(t, s, "GET", query, ""), problem.InvalidAPIKey)
	if behind.Asked != 0 {
		t.Error("the leader was asked for a key that cannot be one")
	}
	behind.Failure = fakenode.Unavailable
	s.ShortenLeaderWait()
	apitest.WantProblem(t, apitest.Call(t, s, "GET", query, "", apitest.AsTenant(key)), problem.NoLeader)
	behind.Failure, behind.Asked = nil, 1
	apitest.WantProblem(t, apitest.Call(t, s, "GET", query, "", apitest.AsTenant(key)), problem.InvalidAPIKey)
	behind.Latest = ahead.Machine
	if w := apitest.Call(t, s, "GET", query, "", apitest.AsTenant(key)); w.Code != 200 {
		t.Errorf("a key that was just made: %d %s", w.Code, w.Body)
	}
	apitest.Call(t, s, "GET", query, "", apitest.AsTenant(key))
	if behind.Asked != 3 {
		t.Errorf("asked %d times", behind.Asked)
	}
}

func TestAdminAuthentication(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	if w := apitest.Call(t, s, "GET", "/v1/admin/status", "", apitest.AsAdmin); w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	// So ends who follows a redirect with a client that drops the header.
	if doc := apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/status", ""), problem.InvalidAPIKey); !strings.Contains(doc, "the admin token") {
		t.Errorf("the answer does not say what is missing: %s", doc)
	}
	doc := apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/status", "", apitest.AsAdmin+"x"), problem.InvalidAPIKey)
	if !strings.Contains(doc, "does not know this admin token") || strings.Contains(doc, "API key") {
		t.Errorf("the answer to a wrong admin token does not say that it is one: %s", doc)
	}
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/status", "", apitest.AsTenant(key)), problem.Forbidden)
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/record?scope=s&key=k", "", apitest.AsAdmin), problem.InvalidAPIKey)

	off := apitest.NewServer(t, n, func(c *api.Config) { c.AdminToken = "" })
	for _, credentials := range []string{apitest.AsAdmin, apitest.AsTenant(key), "Authorization: Bearer ", "X: y"} {
		doc := apitest.WantProblem(t, apitest.Call(t, off, "GET", "/v1/admin/status", "", credentials), problem.Forbidden)
		if !strings.Contains(doc, "the node has no admin token") {
			t.Error(doc)
		}
	}
	if off.Pipeline.IsAdminToken("") {
		t.Error("an empty token opens an admin API that is off")
	}
}
