package apply

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

func parse(t *testing.T, text string) *File {
	dir := t.TempDir()
	for name, content := range map[string]string{"key": "\ufeffof a file\r\n", "empty": "\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Parse([]byte(text), Secrets{Dir: dir, Env: func(name string) string { return map[string]string{"SET": "of a variable"}[name] }})
}

func TestFaults(t *testing.T) {
	const shop, key = "[[tenants]]\nslug = 'shop'\n", "[[tenants.keys]]\nname = 'a'\n"
	for _, c := range []struct{ text, want string }{
		{"# nothing", "line 1: the file is empty"},
		{shop + "name = Shop", "line 3: invalid TOML"},
		{shop + "name\u00a0=\u00a07", "line 3: name must be a string"},
		{shop + "name = “Shop”", "line 3: invalid TOML: the character U+201C '“'"},
		{shop + "slug = 'b'", "line 3: invalid TOML"},
		{"\n[[tenant]]\nslug = 'a'", `line 2: unknown field "tenant"; did you mean tenants?`},
		{"\n[tenants]\nslug = 'a'", "line 2: tenants must be a list of tables: begin each with [[tenants]]"},
		{shop + "monthly_claims = 1\nname = 7", "line 3: unknown field \"monthly_claims\"; did you mean monthlyClaims?|line 4: name must be a string"},
		{shop + "[[tenants]]\nname = 'b'\n" + shop, "line 3: slug is missing|line 5: tenant shop is already defined on line 1"},
		{"[[tenants]]\nslag = 'a'", "line 2: unknown field \"slag\"; did you mean slug?"},
		{"plans = [\n{ name = 'a' },\n{ name = 'b', maxBodyBytes = 1.5 },\n]", "line 3: maxBodyBytes must be a whole number"},
		{"[[plans]]\nname = 'a'\neventRetentionDays = '36h'", "line 3: eventRetentionDays must be a whole number"},
		{shop + key + "secret = 'hunter2'", "line 5: secret must be { file = "},
		{shop + key + "secret = { env = 'ck_hunter2hunter2hunter2hunter2' }", "line 5: secret must be { file = "},
		{shop + key + "secret = { env = 'UNSET' }\nexpiresAt = '30d'", "line 5: secret refers to the environment variable UNSET|line 6: expiresAt must be a date"},
		{shop + key + "secret = { file = 'none' }\nscopes = 'a'", "line 5: secret cannot be read|line 6: scopes must be a list"},
		{shop + key + "secret = { file = 'empty' }", "line 5: secret cannot be read"},
		{shop + key + "secret.env = 'SET'\n[[tenants]]\nslug = 'b'\n" + key + "secret.env = 'SET'", "line 10: secret is the same as on line 5"},
		{shop + "[[tenants.sources]]\nprovider = 'a'\nsecrets = [\n{ env = 'SET' },\n'hunter2',\n]", "line 7: an element of secrets must be { file = "},
		{shop + "[[tenants.sources]]\nprovider = 'a'\n[tenants.sources.options.hmac]\nheadr = 'a'", "line 6: unknown field \"headr\"; did you mean header?"},
		{shop + "[[tenants.sources]]\nprovider = 'a'\n[[tenants.sources]]\nprovider = 'A'\nname = 'default'", "line 5: source a/default is already defined on line 3"},
	} {
		got, want := parse(t, c.text).Faults(), strings.Split(c.want, "|")
		if len(got) != len(want) || strings.Contains(got.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", c.text, got, want)
			continue
		}
		for i := range got {
			if !strings.HasPrefix(got[i:].Error(), want[i]) {
				t.Errorf("%q: got %v, want %q", c.text, got[i], want[i])
			}
		}
	}
}

func TestRequests(t *testing.T) {
	f := parse(t, `
[[tenants]]
slug = "shop"
sources = [{ provider = "stripe", enabled = false, eventTypes = [], secrets = [{ file = "key" }, { env = "SET" }], destinations = [{ name = "crm" }] }]
[[plans]]
name = "gold"
maxTtlSeconds = "2d"
maxBodyBytes = "1KiB"
monthlyClaims = 0`)
	want := []types.Setup{
		{Plan: &types.PlanSetup{Name: "gold", MaxTTLSeconds: new(int64(172_800)), MaxBodyBytes: new(int64(1024)), MonthlyClaims: new(int64(0))}},
		{Tenant: "shop", Settings: &types.TenantChange{}},
		{Tenant: "shop", Source: &types.SourceSetup{Provider: "stripe", Secrets: []string{"of a file", "of a variable"},
			SourceSettings: types.SourceSettings{Enabled: new(false), EventTypes: []string{}}}},
		{Tenant: "shop", Destination: &types.DestinationSetup{Provider: "stripe", Name: "crm", DestinationSettings: types.DestinationSettings{Enabled: new(false)}}},
	}
	if f.Faults() != nil || len(f.resources) != len(want) {
		t.Fatalf("%d things, and the faults %v", len(f.resources), f.Faults())
	}
	for i, resource := range f.resources {
		if got := resource.request(false); !reflect.DeepEqual(got, want[i]) {
			t.Errorf("the request for the %s is not as wanted: %+v", resource.kind, got)
		}
	}
}
