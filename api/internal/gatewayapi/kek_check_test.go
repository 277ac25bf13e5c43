package gatewayapi_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestKEKsOfABackup: the check before a restore, its result and the warnings afterwards all name a wrong key.
func TestKEKsOfABackup(t *testing.T) {
	t.Parallel()
	key := func(id, fill string) string {
		return id + ":" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(fill, 32)))
	}
	right, reported := vaultOf(t, key("old", "a")), func(ids ...string) cluster.KEKFacts { return cluster.KEKFacts{Reported: true, IDs: ids} }
	const lacks = "is missing the key-encryption key for the webhooks of 1 tenant"
	for name, c := range map[string]struct {
		own           *envelope.Vault
		n2            cluster.KEKFacts
		fault, doctor string
		locked        int64
	}{
		"right":        {right, reported("new", "old"), "", "", 0},
		"wrong":        {vaultOf(t, key("new", "b")), reported("old"), "n1 has new;", "n1 " + lacks + ": it needs old, and has new", 1},
		"none":         {envelope.NewVault(nil), reported("old"), "n1 has no key;", "n1 " + lacks + ": it needs old, and has none", 1},
		"same id":      {vaultOf(t, key("old", "b")), reported("old"), "n1 has old, but it is a different key with the same id;", "", 1},
		"another node": {right, reported("new"), "n2 has new; webhooks will fail", "n2 " + lacks + ": it needs old, and has new", 0},
		"silent node":  {right, cluster.KEKFacts{}, "n2 has not reported its keys; check that the key is in the --kek-file of n2", "", 0},
		"wrong, and a silent node": {vaultOf(t, key("new", "b")), cluster.KEKFacts{},
			"n1 has new, n2 has not reported its keys; webhooks will fail", "n1 " + lacks, 1},
	} {
		n, _ := fakenode.New(t, "n1")
		giveDataKey(t, n, right, 1)
		s := apitest.NewServer(t, n, func(cfg *api.Config) { cfg.Vault = c.own })
		s.Attach(apitest.ThreeNodes{Node: n, Change: func(m []cluster.NodeStatus) {
			m[0].KEKs, m[1].KEKs, m[2].KEKs = s.Facts().KEKs, c.n2, reported("old")
		}})
		tenant := n.Directory().Tenant(1)
		body := fmt.Sprintf(`{"dataKeys":{%q:%q}}`, tenant.PublicID, base64.StdEncoding.EncodeToString([]byte(tenant.DataKey)))
		var before types.KEKFit
		var after types.RestoredSnapshot
		if w := apitest.Call(t, s, "POST", apitest.KEKCheckPath, body, apitest.AsAdmin); json.Unmarshal(w.Body.Bytes(), &before) != nil {
			t.Fatalf("%s: %s", name, w.Body)
		}
		if w := apitest.Call(t, s, "POST", "/v1/admin/snapshot", "a backup", apitest.AsAdmin); json.Unmarshal(w.Body.Bytes(), &after) != nil || after.KEKs == nil {
			t.Fatalf("%s: %s", name, w.Body)
		}
		for _, fit := range []*types.KEKFit{&before, after.KEKs} {
			assert.Equal(t, name+": needed keys", fmt.Sprint(fit.Needed), "[old]")
			if assert.Equal(t, name+": nodes", len(fit.Nodes), 3) {
				assert.Equal(t, name+": keys that the first node lacks", int64(len(fit.Nodes[0].Lacks)), c.locked)
			}
			if c.fault == "" {
				assert.Equal(t, name+": warning", fit.Warning, "")
			} else {
				assert.Contains(t, name+": warning", fit.Warning, "key old, but "+c.fault)
			}
		}
		warnings := apitest.Call(t, s, "GET", "/v1/admin/warnings", "", apitest.AsAdmin).Body.String()
		if c.doctor == "" {
			assert.Lacks(t, name+": warnings", warnings, lacks)
		} else {
			assert.Contains(t, name+": warnings", warnings, c.doctor)
		}
		if got := s.Facts().LockedTenants; got != c.locked {
			t.Errorf("%s: the node reports %d tenants that it cannot decrypt, want %d", name, got, c.locked)
		}
	}
}

func TestKEKCheckRefusesWhatIsNoDataKey(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, value := range []string{"AAAA", "not Base64"} {
		apitest.WantProblem(t, apitest.Call(t, s, "POST", apitest.KEKCheckPath, strings.Replace(apitest.KEKCheckBody, apitest.WrappedExample, value, 1), apitest.AsAdmin), problem.InvalidField)
	}
}
