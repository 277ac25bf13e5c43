package rollout

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/internal/assert"
)

// The tests here decide without a machine. Those in test/manual run the scripts.

const (
	packagedUnit = "ExecStart={ argv[]=/usr/bin/syllecta server --config /etc/syllecta/syllecta.toml ; }\n" +
		"EnvironmentFiles=/etc/default/syllecta (ignore_errors=yes)\n"
	nodeA = "[[nodes]]\nid = 'a'\nssh = 'a'\n"
)

func fileOf(t *testing.T, text string) *clusterfile.File {
	t.Helper()
	f, err := clusterfile.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// memberA returns the member a, as cluster up has installed it, with further text in its files.
func memberA(t *testing.T, unit string, files map[string]string) *Host {
	t.Helper()
	return installedHost(t, "a", "a", unit, files)
}

func installedHost(t *testing.T, id, address, unit string, files map[string]string) *Host {
	t.Helper()
	generated := machine.SettingsAt(address, nil)
	text, err := withSettings(nil, generated, sortedKeys(generated))
	if err != nil {
		t.Fatal(err)
	}
	h := &Host{ID: id, Login: address, Address: address, hasData: true}
	h.Facts = machine.Facts{SetUp: true, URL: "https://" + address + ":4000", At: machine.AddressesOf(address)}
	h.packages = packageVersions{Before: lastVersion, After: lastVersion}
	h.unit = packagedUnit + unit
	h.files = map[string][]byte{service.ConfigFile: text, service.VariablesFile: nil, upgradedPath: nil}
	for name := range machine.SettingFor {
		h.files[machine.ConfigDir+name] = nil
	}
	for path, more := range files {
		h.files[path] = append(h.files[path], more...)
	}
	if h.service, h.settings, err = h.settingsWith(h.reader(context.Background())); err != nil {
		t.Fatal(err)
	}
	h.copy, _ = clusterfile.Parse(h.files[copyPath])
	return h
}

func TestChangeOfAMember(t *testing.T) {
	t.Parallel()
	const warn, debug = "log_level = 'warn'\n", "log_level = 'debug'\n"
	for name, c := range map[string]struct {
		file  string
		unit  string
		files map[string]string
		want  string // whether it restarts, the conflicts and the files that change; or the error
	}{
		"nothing":           {nodeA, "", map[string]string{copyPath: nodeA}, "false [] []"},
		"an edit":           {nodeA + warn, "", map[string]string{copyPath: nodeA}, "true [] [syllecta.toml]"},
		"a deleted line":    {nodeA, "", map[string]string{copyPath: nodeA + warn, service.ConfigFile: warn}, "true [] [syllecta.toml]"},
		"an edit on a node": {nodeA + warn, "", map[string]string{copyPath: nodeA, service.ConfigFile: debug}, "true [a has log_level = debug] [syllecta.toml]"},
		"a line deleted on a node": {nodeA + warn, "", map[string]string{copyPath: nodeA + warn},
			"true [a has log_level = (not set)] [syllecta.toml]"},
		"the same edit on both": {nodeA + warn, "", map[string]string{copyPath: nodeA, service.ConfigFile: warn}, "true [] []"},
		"no copy":               {nodeA, "", map[string]string{service.ConfigFile: warn}, "true [a has log_level = warn] [syllecta.toml]"},
		"an imported variable": {nodeA + debug, "", map[string]string{copyPath: nodeA + warn, service.VariablesFile: "SYLLECTA_LOG_LEVEL=warn\n"},
			"true [] [syllecta syllecta.toml]"},
		"an old founder": {nodeA, "", map[string]string{copyPath: nodeA, service.ConfigFile: "bootstrap_expect = 1\n"}, "false [] [syllecta.toml]"},
		"ignored lines": {nodeA + "raft_addr = '0.0.0.0:1'", "",
			map[string]string{copyPath: nodeA, upgradedPath: "x", service.ConfigFile: "data_dir = '/never'\n"}, "true [] [syllecta.toml upgraded]"},
		"the unit":       {nodeA + warn, "Environment=SYLLECTA_LOG_LEVEL=debug\n", nil, "the systemd unit overrides log_level"},
		"another disk":   {nodeA + "data_dir = '/srv'", "", nil, "would start empty in /srv"},
		"a missing file": {nodeA + "operator_token_file = 'x'", "", map[string]string{"/etc/syllecta/x": ""}, "operator_token_file in "},
	} {
		r, _ := newPlan(t, c.file)
		change, err := surveyedChange(t, r, memberA(t, c.unit, c.files))
		got := fmt.Sprint(err)
		if err == nil {
			var names []string
			for _, path := range sortedKeys(change.files) {
				names = append(names, filepath.Base(path))
			}
			got = fmt.Sprint(change.restart, change.conflicts, names)
			if strings.Contains(string(change.files[service.ConfigFile]), "/never") {
				t.Errorf("%s: a line that the node has ignored begins to apply", name)
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestOnlyChangedVariablesAreEdited(t *testing.T) {
	t.Parallel()
	h := memberA(t, "", map[string]string{service.VariablesFile: "# ours\nSYLLECTA_JOIN=b:1,\\\nc:1\nSYLLECTA_LOG_LEVEL=warn\nAWS_REGION=us\nOTHER=1"})
	r, _ := newPlan(t, nodeA+"log_level = 'warn'\nAWS_REGION = 'eu'")
	change, err := surveyedChange(t, r, h)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(change.files[service.VariablesFile]), "# ours\nSYLLECTA_LOG_LEVEL=warn\nOTHER=1\nAWS_REGION=\"eu\"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRefilledKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, directory, first, second, want string }{
		{machine.KEK, "", "b a", "b a", "b a"},
		{machine.KEK, "mine a", "b a", "a b c", "b a c mine"},
		{machine.KEK, "mine", "", "", "mine"},
		{machine.GossipKey, "old", "new", "new", "new"},
		{machine.GossipKey, "old", "new old", "old new", "new old"},
		{machine.AdminToken, "old", "#new", "#new", "#new"},
		{machine.AdminToken, "old", "new", "old", "old"},
		{machine.AdminToken, "older", "new", "old", "new"},
	} {
		var members []*Host
		for _, keys := range []string{c.first, c.second} {
			members = append(members, &Host{configuration: configuration{own: machine.Bundle{c.name: keyList(strings.Fields(keys)).text()}}})
		}
		if got := strings.Join(currentKeys(c.name, strings.Fields(c.directory), members), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestNoMachineLosesAKEK(t *testing.T) {
	t.Parallel()
	key := func(id string) string {
		return id + ":" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(id, 32)))
	}
	for isMember, want := range map[bool]keyList{true: {key("a"), key("b")}, false: {key("b"), key("a")}} {
		if got := secretFor(machine.KEK, keyList{key("a")}, keyList{key("b")}, isMember); !slices.Equal(got, want) {
			t.Errorf("as a member: %t: got %v, want %v", isMember, got, want)
		}
	}
}

func TestKEKInAnotherEncodingIsNotTakenForMissing(t *testing.T) {
	t.Parallel()
	const path = machine.ConfigDir + machine.KEK
	h := memberA(t, "", map[string]string{path: "k\x00e\x00y\x00"})
	err := h.readOwn(t.Context())
	if want := path + ": it is encoded as"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("readOwn = %v, want an error with %q", err, want)
	}

	// The machine's present settings may not name the file yet.
	p, _ := newPlan(t, nodeA, h)
	p.secrets = machine.Bundle{machine.KEK: []byte("a:" + base64.StdEncoding.EncodeToString(make([]byte, 32)))}
	_, err = surveyedChange(t, p, h)
	assert.ErrorContains(t, err, path+": it is encoded as")
}

func TestRevisions(t *testing.T) {
	t.Parallel()
	const edited = nodeA + "log_level = 'warn'"
	for _, c := range []struct{ file, copy, want string }{
		{nodeA, "", "1"},
		{"revision = 3\n" + nodeA, "revision = 3\n" + nodeA, "3"},
		{"revision = 3\n" + edited, "revision = 3\n" + nodeA, "4"},
		{"revision = 9\n" + edited, "revision = 3\n" + nodeA, "9"},
		{"revision = 2\n" + edited, "revision = 3\n" + edited, "3"},
		{"revision = 2\n" + nodeA, "revision = 3\n" + edited, "somebody has applied revision 3, which has log_level = warn"},
	} {
		r, _ := newPlan(t, c.file, memberA(t, "", map[string]string{copyPath: c.copy}))
		err := r.compareFile()
		what := fmt.Sprintf("%q against %q", c.file, c.copy)
		if err != nil {
			assert.Contains(t, what+": error", err.Error(), c.want)
		} else {
			assert.Equal(t, what+": revision", fmt.Sprint(r.file.Revision), c.want)
		}
	}
}

func TestNewIDs(t *testing.T) {
	t.Parallel()
	r := &survey{file: fileOf(t, "[[nodes]]\nid = 'n1b'\nssh = 'a'"), view: &types.Cluster{RemovedNodeIDs: []string{"n1c"}}}
	want := map[string]string{"node3": "node3b", "node3b": "node3c", "node3z": "node3zb", "web": "webb", "n1": "n1d"}
	for _, id := range slices.Sorted(maps.Keys(want)) {
		if got := r.newID(id); got != want[id] {
			t.Errorf("%s: got %s, want %s", id, got, want[id])
		}
	}
}
