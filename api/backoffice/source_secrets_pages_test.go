package backoffice_test

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestAddingASecretAgainSaysSo(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Key)

	b.Submit(stripePage+"/add-secret", "secret="+apitest.Secret, 200, "stripe already has this secret", "Nothing was added.")
	assert.Equal(t, "secrets", len(g.Node.Directory().Sources(1)[0].Secrets), 1)
}

func TestRemovingACopyOfASecret(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "github"}, "abc", "def", "abc")
	b := apitest.SignedIn(t, g.Server, g.Key)
	const remove = apitest.SourcePages + "/src_github_default/remove-secret?id="

	wantText(b, remove+"sec_0", "1 other copy of this secret", "still accepted", "!will be rejected")
	wantText(b, remove+"sec_1", "will be rejected", "!other copy")
	b.Submit(remove+"sec_0", "", 200)
	wantText(b, remove+"sec_2", "will be rejected", "!other copy")
}
