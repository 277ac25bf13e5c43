package gatewayapi_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestSecretsOnARealNode stores secrets through Raft, and checks that neither the data directory nor a backup has their
// plaintext.
func TestSecretsOnARealNode(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir := t.TempDir()
	n := apitest.OpenNodeIn(t, dir)
	vault := apitest.KeyedVault(t)
	s := apitest.NewServer(t, nil, func(c *api.Config) { c.Vault = vault })
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)

	status, body := c.Do("POST", apitest.SourcesPath, `{"provider":"stripe","callbackUrl":"https://a.example/","headers":{"A":"canary"},"secrets":["`+apitest.StripeKey+`"]}`, c.Key)
	_, signing, made := strings.Cut(body, `"signingSecret":"whsec_`)
	requireStatus(t, "creating the source", status, 201, body)
	if !made {
		t.Fatalf("new source = %s, want a signingSecret", body)
	}
	signing = strings.TrimSuffix(signing, `"}`)
	_, id, _ := strings.Cut(body, `"id":"`)
	id, _, _ = strings.Cut(id, `"`)
	status, body = c.Do("POST", "/v1/admin/tenants/acme/sources/"+id+"/secrets", `{"secret":"`+apitest.StripeKey+`2"}`, fakenode.AdminToken)
	requireStatus(t, "adding a secret", status, 201, body)
	sealed := n.Directory().Sources(1)[0].SigningSecret
	status, body = c.Do("POST", apitest.SourcesPath+"/"+id+"/signing-secret", `{"overlapSeconds":1}`, c.Key)
	_, rolled, _ := strings.Cut(body, `"signingSecret":"whsec_`)
	rolled = strings.TrimSuffix(rolled, `"}`)
	requireStatus(t, "rolling the signing secret", status, 200, body)
	if !strings.Contains(body, `"previousSigningSecretEndsAt"`) {
		t.Fatalf("source after the roll = %s, want previousSigningSecretEndsAt", body)
	}
	testcluster.Eventually(t, "the end of the previous signing secret", func() bool { return n.Directory().Sources(1)[0].Previous.Sealed == nil })
	var backup bytes.Buffer
	if _, err := n.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{"the backup": backup.Bytes()}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		files[path], err = os.ReadFile(path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for name, content := range files {
		found = found || bytes.Contains(content, []byte(id)) // proves that the test searches the right files
		for _, secret := range []string{"canary", apitest.StripeKey, signing, string(unbase64(t, signing)),
			rolled, string(unbase64(t, rolled))} {
			if bytes.Contains(content, []byte(secret)) {
				t.Errorf("%s has %q in it", name, secret)
			}
		}
	}
	assert.Equal(t, "the backup has the ended signing secret", bytes.Contains(backup.Bytes(), sealed), false)
	present := n.Directory().Sources(1)[0].SigningSecret
	assert.Equal(t, "the backup has the present signing secret", bytes.Contains(backup.Bytes(), present), true)
	if !found {
		t.Errorf("the source %s is in none of %d files", id, len(files))
	}
}
