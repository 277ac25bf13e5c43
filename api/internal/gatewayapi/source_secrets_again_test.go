package gatewayapi_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const githubSource = apitest.SourcesPath + "/src_github_default"

// postSecret adds a secret to githubSource.
func postSecret(t *testing.T, g *apitest.Gateway, secret string) (status int, out types.SourceSecret) {
	t.Helper()
	w := apitest.Call(t, g.Server, "POST", githubSource+"/secrets", fmt.Sprintf(`{"secret":%q}`, secret), apitest.AsTenant(g.Key))
	if w.Code/100 != 2 {
		t.Fatalf("status = %d, want 2xx; body: %s", w.Code, w.Body)
	}
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
		t.Fatal(err)
	}
	return w.Code, out
}

func TestAddingASecretAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored, added string
		wantExisted   bool
		wantCopies    string
	}{
		"the same":          {stored: "abc", added: "abc", wantExisted: true},
		"without quotes":    {stored: `"abc"`, added: "abc", wantExisted: true},
		"without spaces":    {stored: ` "abc" `, added: `"abc"`, wantExisted: true},
		"another secret":    {stored: "abc", added: "abd"},
		"in the other case": {stored: "abc", added: "ABC"},
		// The provider may sign with the quotes or spaces, and the stored secret would not verify that.
		"with quotes":       {stored: "abc", added: `"abc"`, wantCopies: "sec_0"},
		"with spaces":       {stored: "abc", added: "abc ", wantCopies: "sec_0"},
		"with other quotes": {stored: `'abc'`, added: `"abc"`, wantCopies: "sec_0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := apitest.NewGateway(t, nil)
			g.AddSource(t, fsm.Source{Provider: "github"}, c.stored, "the newest")
			before := len(g.Node.Proposed())

			status, got := postSecret(t, g, c.added)

			assert.Equal(t, "status is 200", status == 200, c.wantExisted)
			assert.Equal(t, "existed", got.Existed, c.wantExisted)
			assert.Equal(t, "the id is the stored one", got.ID == "sec_0", c.wantExisted)
			assert.Equal(t, "nothing was proposed", len(g.Node.Proposed()) == before, c.wantExisted)
			assert.Equal(t, "copies", strings.Join(got.Copies, " "), c.wantCopies)
		})
	}
}

func TestAddingASecretAgainAtTheLimit(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	var secrets []string
	for i := range fsm.MaxSourceSecrets {
		secrets = append(secrets, fmt.Sprint("secret ", i))
	}
	g.AddSource(t, fsm.Source{Provider: "github"}, secrets...)

	_, got := postSecret(t, g, "secret 3")
	assert.Equal(t, "id", got.ID, "sec_3")
}

func TestAddingASecretTwiceAtOnce(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	withSecret := *g.AddSource(t, fsm.Source{Provider: "github"}, "abc")
	apitest.Ask[types.Done](t, g, "DELETE", githubSource+"/secrets/sec_0", "")
	source := func() *fsm.Source { return g.Node.Directory().Source(1, withSecret.PublicID) }
	g.Node.Rivals = []fsm.Command{fsm.PutSource{Source: withSecret, IfRevision: source().Revision}}

	_, got := postSecret(t, g, "abc")

	assert.Equal(t, "id", got.ID, "sec_0")
	assert.Equal(t, "secrets", len(source().Secrets), 1)
}

func TestAddingASecretBesideAnUnreadableOne(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "github", Secrets: []fsm.SourceSecret{{PublicID: "sec_bad", Sealed: []byte("damaged")}}})

	status, _ := postSecret(t, g, "abc")
	assert.Equal(t, "status", status, 201)
}

func TestNewSourceWithASecretTwice(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	made := apitest.MakeSource(t, g.Server, g.Key, `{"provider":"github","secrets":["abc ","def","abc"]}`)
	assert.Equal(t, "secrets", len(made.Secrets), 2)
}

func TestCopiesOfASecret(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "github"}, "abc", "def", "abc", `"abc"`)

	var copies []string
	for _, secret := range apitest.Ask[types.Source](t, g, "GET", githubSource, "").Secrets {
		copies = append(copies, strings.Join(secret.Copies, " "))
	}
	if want := []string{"sec_2 sec_3", "", "sec_0 sec_3", "sec_0 sec_2"}; !slices.Equal(copies, want) {
		t.Errorf("copies = %q, want %q", copies, want)
	}

	t.Log("a new verify token is a new secret, but its app secret verifies the same webhooks")
	meta := apitest.MakeSource(t, g.Server, g.Key, `{"provider":"meta","secrets":["app|token1"]}`)
	added := apitest.Ask[types.SourceSecret](t, g, "POST", apitest.SourcesPath+"/"+meta.ID+"/secrets", `{"secret":"app|token2"}`)
	assert.Equal(t, "existed", added.Existed, false)
	assert.Equal(t, "copies of the new secret", len(added.Copies), 1)

	t.Log("a key that may only read learns nothing about the values")
	reader := apitest.AsTenant(g.Node.AddKey("key_r", fsm.ScopeWebhooksRead, 0))
	w := apitest.Call(t, g.Server, "GET", githubSource, "", reader)
	apitest.MustHaveStatus(t, "GET", w, 200)
	assert.Equal(t, "shows copies", strings.Contains(w.Body.String(), "copies"), false)
	for _, guess := range []string{"abc", "xyz"} {
		w := apitest.Call(t, g.Server, "POST", githubSource+"/secrets", `{"secret":"`+guess+`"}`, reader)
		apitest.WantProblem(t, w, problem.Forbidden)
	}
}
