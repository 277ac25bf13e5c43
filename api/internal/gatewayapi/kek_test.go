package gatewayapi_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const rewrapPath = "/v1/admin/kek/rewrap"

func callRewrap(t *testing.T, s *apitest.Server) (a types.RewrappedKeys) {
	t.Helper()
	w := apitest.Call(t, s, "POST", rewrapPath, "", apitest.AsAdmin)
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil || w.Code != 200 {
		t.Fatalf("%d %s: %v", w.Code, w.Body, err)
	}
	return a
}

// kekLines returns the lines of a file with n new keys, and the keys' ids.
func kekLines(n int) (lines, ids []string) {
	for range n {
		id, line := envelope.NewKEK()
		lines, ids = append(lines, line), append(ids, id)
	}
	return lines, ids
}

func vaultOf(t *testing.T, lines ...string) *envelope.Vault {
	t.Helper()
	keks, err := envelope.ParseKEKs([]byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return envelope.NewVault(keks)
}

// giveDataKey gives a tenant a data key that the vault has made.
func giveDataKey(t *testing.T, n *fakenode.Node, vault *envelope.Vault, tenant fsm.TenantID) {
	t.Helper()
	wrapped, err := vault.NewDataKey(n.Directory().Tenant(tenant).PublicID)
	if err != nil {
		t.Fatal(err)
	}
	n.Apply(fsm.PutDataKey{Tenant: tenant, Wrapped: wrapped})
}

func TestRewrap(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	lines, ids := kekLines(2)
	before, both, after := vaultOf(t, lines[1]), vaultOf(t, lines...), vaultOf(t, lines[0])
	const more = gatewayapi.MaxRewraps + 5
	for i := range more {
		n.Apply(fsm.CreateTenant{PublicID: fmt.Sprint("ten_x", i), Slug: fmt.Sprint("x", i)})
		giveDataKey(t, n, before, fsm.TenantID(i+2))
	}
	tenant := n.Directory().Tenant(2)
	key, err := before.DataKey(tenant.PublicID, []byte(tenant.DataKey))
	if err != nil {
		t.Fatal(err)
	}
	sealed := key.Seal("p", []byte("plain"))

	s := apitest.NewServer(t, n, func(c *api.Config) { c.Vault = both })
	for _, want := range []types.RewrappedKeys{
		{KEK: ids[0], Rewrapped: gatewayapi.MaxRewraps, Remaining: 5}, {KEK: ids[0], Rewrapped: 5}, {KEK: ids[0]},
	} {
		what := fmt.Sprintf("rewrapping %d keys", want.Rewrapped)
		got := callRewrap(t, s)
		assert.Equal(t, what+": KEK", got.KEK, want.KEK)
		assert.Equal(t, what+": Rewrapped", got.Rewrapped, want.Rewrapped)
		assert.Equal(t, what+": Remaining", got.Remaining, want.Remaining)
		assert.Equal(t, what+": unreadable keys", len(got.Unreadable), 0)
	}
	for _, tenant := range n.Directory().Tenants()[1:] {
		if under, err := envelope.WrappedUnder([]byte(tenant.DataKey)); err != nil || under != ids[0] {
			t.Errorf("%s: under %q, %v", tenant.Slug, under, err)
		}
	}
	if n.Directory().Tenant(1).DataKey != "" {
		t.Error("a tenant without a data key has one now")
	}
	tenant = n.Directory().Tenant(2)
	if key, err = after.DataKey(tenant.PublicID, []byte(tenant.DataKey)); err != nil {
		t.Fatal(err)
	}
	if plain, err := key.Open("p", sealed); err != nil || string(plain) != "plain" {
		t.Errorf("what was sealed before: %q, %v", plain, err)
	}
	audit := apitest.Call(t, s, "GET", "/v1/admin/audit?limit=1000", "", apitest.AsAdmin).Body.String()
	if got := strings.Count(audit, `"actor":"admin"`); got != more {
		t.Errorf("%d changes are in the audit log, want %d", got, more)
	}
	for _, line := range lines {
		if _, secret, _ := strings.Cut(line, ":"); strings.Contains(audit, secret) {
			t.Error("the audit log shows a key")
		}
	}
}

// TestRewrapOfLostKeys: the other data keys are rewrapped if some cannot be decrypted.
func TestRewrapOfLostKeys(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	lines, ids := kekLines(3)
	for i := range gatewayapi.MaxUnreadable + 2 {
		n.Apply(fsm.CreateTenant{PublicID: fmt.Sprint("ten_x", i), Slug: fmt.Sprint("x", i)})
		giveDataKey(t, n, vaultOf(t, lines[2]), fsm.TenantID(i+2))
	}
	giveDataKey(t, n, vaultOf(t, lines[1]), 1)
	s := apitest.NewServer(t, n, func(c *api.Config) { c.Vault = vaultOf(t, lines[0], lines[1]) })
	a := callRewrap(t, s)
	assert.Equal(t, "Rewrapped", a.Rewrapped, 1)
	assert.Equal(t, "Remaining", a.Remaining, 0)
	assert.MustEqual(t, "unreadable keys", len(a.Unreadable), gatewayapi.MaxUnreadable)
	assert.Equal(t, "MoreUnreadable", a.MoreUnreadable, 2)
	if u := a.Unreadable[0]; u.Tenant != "x0" || !strings.Contains(u.Detail, ids[2]+" is missing") {
		t.Errorf("got %+v", u)
	}
}

func TestRewrapRefuses(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	doc := apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), "POST", rewrapPath, "", apitest.AsAdmin), problem.NoKEK)
	if !strings.Contains(doc, "syllecta kek generate") {
		t.Error(doc)
	}
	// Another request rewraps the data key after this one has read it.
	lines, _ := kekLines(2)
	both := vaultOf(t, lines...)
	giveDataKey(t, n, vaultOf(t, lines[1]), 1)
	old := []byte(n.Directory().Tenant(1).DataKey)
	rival, _, err := both.Rewrap("ten_1", old)
	if err != nil {
		t.Fatal(err)
	}
	n.Rivals = []fsm.Command{fsm.PutDataKey{Tenant: 1, Wrapped: rival, Replace: true, Old: old}}
	s := apitest.NewServer(t, n, func(c *api.Config) { c.Vault = both })
	if a := callRewrap(t, s); a.Rewrapped != 0 || a.Remaining != 1 {
		t.Errorf("got %+v", a)
	}
	if got := n.Directory().Tenant(1).DataKey; got != string(rival) {
		t.Error("the rival's key was overwritten")
	}
	if a := callRewrap(t, s); a.Rewrapped != 0 || a.Remaining != 0 {
		t.Errorf("once more: got %+v", a)
	}
}

// keyFile stands for a key file to which a new key was just added. A vault that follows it has only the old key until a reload.
type keyFile struct {
	oldID    string
	newID    string
	loaded   *envelope.KEKs
	content  *envelope.KEKs
	failures int // how many reloads fail before one succeeds
}

func (f *keyFile) reload() (*envelope.KEKs, error) {
	if f.failures > 0 {
		f.failures--
		return nil, errors.New("the file is half-written")
	}
	f.loaded = f.content
	return f.loaded, nil
}

// serverWithAddedKey returns a server that follows a keyFile, and has one data key under the old key.
func serverWithAddedKey(t *testing.T) (*apitest.Server, *fakenode.Node, *keyFile) {
	t.Helper()
	lines, ids := kekLines(2)
	file := &keyFile{
		newID:   ids[0],
		oldID:   ids[1],
		loaded:  assert.MustGet(envelope.ParseKEKs([]byte(lines[1]))),
		content: assert.MustGet(envelope.ParseKEKs([]byte(strings.Join(lines, "\n")))),
	}
	n, _ := fakenode.New(t, "n1")
	giveDataKey(t, n, vaultOf(t, lines[1]), 1)
	s := apitest.NewServer(t, n, func(c *api.Config) {
		c.Vault = envelope.FollowingVault(func() *envelope.KEKs { return file.loaded })
		c.ReloadKEKs = file.reload
	})
	return s, n, file
}

// storedKEK returns the id of the key that encrypts the first tenant's data key.
func storedKEK(n *fakenode.Node) string {
	return assert.MustGet(envelope.WrappedUnder([]byte(n.Directory().Tenant(1).DataKey)))
}

func TestRewrapWaitsForAHalfWrittenFile(t *testing.T) {
	t.Parallel()
	s, n, file := serverWithAddedKey(t)
	file.failures = 2
	assert.Equal(t, "the reported key", callRewrap(t, s).KEK, file.newID)
	assert.Equal(t, "the stored key", storedKEK(n), file.newID)
}

func TestRewrapWaitsUntilPeersHaveTheAddedKey(t *testing.T) {
	t.Parallel()
	s, n, file := serverWithAddedKey(t)
	const reportsWithoutKey = 2
	reports := 0
	s.Attach(apitest.ThreeNodes{Node: n, Change: func(nodes []cluster.NodeStatus) {
		reports++
		nodes[1].KEKs = cluster.KEKFacts{Reported: true, IDs: []string{file.oldID}}
		if reports > reportsWithoutKey {
			nodes[1].KEKs.IDs = file.content.IDs()
		}
	}})
	callRewrap(t, s)
	assert.Equal(t, "reports that the leader read", reports, reportsWithoutKey+1)
	assert.Equal(t, "the stored key", storedKEK(n), file.newID)
}

// TestRewrapUsesOnlyTheKeyThatItChecked: the peers may lack a key that the leader loads in the middle of a rewrap.
func TestRewrapUsesOnlyTheKeyThatItChecked(t *testing.T) {
	t.Parallel()
	s, n, file := serverWithAddedKey(t)
	withNewKey := file.content
	file.content = file.loaded
	s.Attach(apitest.ThreeNodes{Node: n, Change: func([]cluster.NodeStatus) { file.loaded = withNewKey }})
	assert.Equal(t, "the reported key", callRewrap(t, s).KEK, file.oldID)
	assert.Equal(t, "the stored key", storedKEK(n), file.oldID)
}

func TestNodeReportsAnAddedKeyAtOnce(t *testing.T) {
	t.Parallel()
	s, _, file := serverWithAddedKey(t)
	assert.Equal(t, "the first reported key", s.Facts().KEKs.IDs[0], file.newID)
}
