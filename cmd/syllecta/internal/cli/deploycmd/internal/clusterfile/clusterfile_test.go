package clusterfile

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/assert"
)

const nodeA = "[[nodes]]\nid = 'a'\nssh = 'admin@a'\n"

func mustParse(t *testing.T, text string) *File {
	t.Helper()
	f, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return f
}

func TestFilesThatAreRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                "no nodes are defined",
		"log_level = 'warn'\n" + nodeA:    `unknown top-level key "log_level"`,
		"revision = -1\n" + nodeA:         "revision must be",
		"settings = 1\n" + nodeA:          "[settings]",
		"nodes = [{id = 'a', ssh = 'a'}]": "[[nodes]]",
		"[nodes.a]\nssh = 'a'":            "[[nodes]]",
		"[[nodes]]\nssh = 'a'":            "line 1: id must",
		"[[nodes]]\nid = 'a'\nssh = '-oProxyCommand=x'":      "ssh must be",
		nodeA + "address = 'a:4000'":                         "without a port",
		strings.Repeat(nodeA, 65):                            "the limit is 64",
		nodeA + nodeA:                                        "line 4: a is listed twice",
		nodeA + "[[nodes]]\nid = 'b'\nssh = 'A'":             "same address",
		nodeA + "log_levl = 'warn'":                          `did you mean "log_level"`,
		nodeA + "[settings]\nlog_level = 'loud'":             `log_level of a: invalid value "loud"`,
		nodeA + "[settings]\njoin = ['b:4100']":              "managed by cluster up",
		nodeA + "bootstrap_expect = 1":                       "managed by cluster up",
		nodeA + "AWS_SECRET_ACCESS_KEY = 'hunter2'":          "secrets belong in files",
		nodeA + "callback_proxy = 'http://u:hunter2@p:1'":    "must not contain secrets",
		nodeA + "AWS_PROFILE = \"a\\nB=1\"":                  "control characters",
		nodeA + "backup_dir = 'backups'":                     "absolute path",
		nodeA + "kek_file = 'tls/kek'":                       "writes this file itself",
		nodeA + "operator_token_file = 'tls/ca.key'":         "is reserved",
		nodeA + "operator_token_file = '~/token'":            "~ is not supported",
		nodeA + "SSL_CERT_FILE='x/t'\nAWS_CONFIG_FILE='y/t'": "would both be copied to /etc/syllecta/t",
	} {
		_, err := Parse([]byte(text))
		what := fmt.Sprintf("error for %q", text)
		if assert.NotEqual(t, what, err, nil) {
			assert.Contains(t, what, err.Error(), want)
			assert.Lacks(t, what, err.Error(), "hunter2")
		}
	}
}

func TestLayersOfSettings(t *testing.T) {
	t.Parallel()
	f := mustParse(t, nodeA+"address = 'fd00::1'\nlog_level = 'debug'\n[settings]\nlog_level = 'warn'\nhttp_addr = '0.0.0.0:8443'\n"+
		"operator_token_file = 'tls/support'\nbackup_recipients_file = '/srv/recipients'\n")
	got := f.SettingsOf(f.Nodes[0])
	for key, want := range map[string]string{
		"log_level": "debug", "http_advertise": "[fd00::1]:8443", "raft_advertise": "[fd00::1]:4100", "kek_file": "/etc/syllecta/kek",
		"operator_token_file": "/etc/syllecta/support", "backup_recipients_file": "/srv/recipients",
	} {
		if got[key] != want {
			t.Errorf("%s: got %q, want %q", key, got[key], want)
		}
	}
	if got, want := f.FilesOf(f.Nodes[0]), map[string]string{"operator_token_file": "tls/support"}; !maps.Equal(got, want) {
		t.Errorf("got the files %v, want %v", got, want)
	}
}

func TestFilesAgreeInWhatTheyMean(t *testing.T) {
	t.Parallel()
	f := mustParse(t, nodeA+"default_ttl_seconds = '7d'")
	for other, want := range map[string]bool{
		"revision = 9\n[[nodes]]\nid = 'a'\nssh = 'me@a'\n[settings]\ndefault_ttl_seconds = 604800\nlog_level = 'INFO'": true,
		nodeA: false,
		nodeA + "default_ttl_seconds = '7d'\nfollowers = 'redirect'":           false,
		nodeA + "default_ttl_seconds = '7d'\n[[nodes]]\nid = 'b'\nssh = 'b'\n": false,
	} {
		if got := f.Agrees(mustParse(t, other)); got != want {
			t.Errorf("%q: got %t, want %t", other, got, want)
		}
	}
}

func randomNode(random *rand.Rand, id string) Existing {
	n := Existing{Node: Node{ID: id, Login: "admin@" + id, Address: id}}
	if random.IntN(3) == 0 {
		n.Address = id + ".internal"
	}
	n.Settings = machine.SettingsAt(n.Address, nil)
	for _, choice := range [][]string{
		{"default_ttl_seconds", "7d", "604800", "1h"}, {"callback_ports", "443,8443"}, {"non_voter", "yes"}, {"kek_file", ""},
		{"http_addr", "0.0.0.0:8443", "127.0.0.1:4000"}, {"http_advertise", "https://other:1", "https://" + n.Address + ":4000"},
		{"data_dir", "/srv/a \"b\"", "/var/lib/syllecta"}, {"AWS_REGION", "eu", "us"}, {"s3_region", "007"}, {"join", "x:1"},
	} {
		if random.IntN(3) > 0 {
			n.Settings[choice[0]] = choice[1+random.IntN(len(choice)-1)]
		}
	}
	return n
}

// TestImportChangesNoSetting is what keeps the first run after an import from changing a node.
func TestImportChangesNoSetting(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes := []Existing{randomNode(random, "a"), randomNode(random, "b"), randomNode(random, "1")}
		f, err := Import(nodes[:2])
		if err == nil {
			f, err = f.With(nodes[2])
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for i, n := range nodes {
			differing := slices.DeleteFunc(f.SettingsOf(f.Nodes[i]).Differing(n.Settings), func(key string) bool { return key == "join" })
			if len(differing) > 0 {
				t.Fatalf("seed %d: %s differs in %v from\n%s", seed, n.ID, differing, f.Text())
			}
		}
	}
}

func TestImportSharesWhatAllNodesHave(t *testing.T) {
	t.Parallel()
	var nodes []Existing
	for id, level := range map[string]string{"a": "warn", "b": "debug"} {
		values := machine.SettingsAt(id, nil)
		maps.Copy(values, settings.Values{"log_level": level, "backup_keep": "3", "non_voter": "true"})
		nodes = append(nodes, Existing{Node{ID: id, Login: id, Address: id}, values})
	}
	f, err := Import(nodes)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(f.Shared), "map[backup_keep:3]"; got != want {
		t.Errorf("got the shared settings %s, want %s", got, want)
	}
	if appended := mustParse(t, string(f.Text())+"backup_every = '2h'\n"); appended.Shared["backup_every"] != "2h" {
		t.Errorf("an appended line is not shared in\n%s", appended.Text())
	}
}

func TestEditsKeepTheOperatorsText(t *testing.T) {
	t.Parallel()
	f := mustParse(t, "# ours\r\n[[nodes]]\r\nid = 'a'\r\nssh = 'a'\r\n\r\n# rack 2\r\n[[nodes]]\r\n  id = 'b'\r\n  ssh = 'b' # new\r\n")
	f, err := f.Without("a")
	if err == nil {
		f, err = f.Renamed("b", "bb")
	}
	if err == nil {
		f, err = f.WithRevision(2)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(f.Text()), "revision = 2\r\n# ours\r\n# rack 2\r\n[[nodes]]\r\nid = \"bb\"\r\n  ssh = 'b' # new\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzParse checks that the edits of a run keep the meaning of any file.
func FuzzParse(f *testing.F) {
	f.Add(nodeA + "log_level = 'warn'\n[[nodes]]\nid = 'b'\nssh = 'b'\n[settings]\ncallback_ports = [\n443]\n")
	f.Fuzz(func(t *testing.T, text string) {
		before, err := Parse([]byte(text))
		if err != nil {
			return
		}
		if after, err := before.WithRevision(7); err == nil && !after.Agrees(before) {
			t.Errorf("a revision has changed the file to %q", after.Text())
		}
	})
}
