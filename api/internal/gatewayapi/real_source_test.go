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
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestSecretsOnARealNode has secrets kept through raft, and looks for them in the data directory and in a backup.
func TestSecretsOnARealNode(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir := t.TempDir()
	n := apitest.OpenNodeIn(t, dir)
	vault := apitest.KeyedVault(t)
	s := apitest.NewServer(t, nil, func(c *api.Config) { c.Vault = vault })
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)
	testcluster.Eventually(t, "feature level 5", func() bool { return n.Directory().HasLevel(fsm.Level5) })

	status, body := c.Do("POST", apitest.SourcesPath, `{"provider":"stripe","callbackUrl":"https://a.example/","headers":{"A":"canary"},"secrets":["`+apitest.StripeKey+`"]}`, c.Key)
	_, signing, made := strings.Cut(body, `"signingSecret":"whsec_`)
	if status != 201 || !made {
		t.Fatalf("%d %s", status, body)
	}
	signing = strings.TrimSuffix(signing, `"}`)
	_, id, _ := strings.Cut(body, `"id":"`)
	id, _, _ = strings.Cut(id, `"`)
	status, body = c.Do("POST", "/v1/admin/tenants/acme/sources/"+id+"/secrets", `{"secret":"`+apitest.StripeKey+`2"}`, fakenode.AdminToken)
	if status != 201 {
		t.Fatalf("%d %s", status, body)
	}
	sealed := n.Directory().Sources(1)[0].SigningSecret
	status, body = c.Do("POST", apitest.SourcesPath+"/"+id+"/signing-secret", `{"overlapSeconds":1}`, c.Key)
	_, rolled, _ := strings.Cut(body, `"signingSecret":"whsec_`)
	if rolled = strings.TrimSuffix(rolled, `"}`); status != 200 || !strings.Contains(body, `"previousSigningSecretEndsAt"`) {
		t.Fatalf("%d %s", status, body)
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
		found = found || bytes.Contains(content, []byte(id)) // proof that this is where to look
		for _, secret := range []string{"canary", apitest.StripeKey, signing, string(unbase64(t, signing)),
			rolled, string(unbase64(t, rolled))} {
			if bytes.Contains(content, []byte(secret)) {
				t.Errorf("%s has %q in it", name, secret)
			}
		}
	}
	if bytes.Contains(backup.Bytes(), sealed) || !bytes.Contains(backup.Bytes(), n.Directory().Sources(1)[0].SigningSecret) {
		t.Error("the backup has the previous signing secret, which has ended, or lacks the present one")
	}
	if !found {
		t.Errorf("the source %s is in none of %d files", id, len(files))
	}
}
