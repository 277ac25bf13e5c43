package machine_test

import (
	"archive/tar"
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
)

// bundleOf returns the bundle of one of the nodes a and b.
func bundleOf(t *testing.T, dir, id string, flags ...string) machine.Bundle {
	t.Helper()
	args := append([]string{"bundle", "--dir", dir, "a=127.0.0.1", "b=127.0.0.2"}, flags...)
	_, errText, _ := clitest.ProgramOf(deploycmd.ClusterCommands).Run(t, nil, args...)
	b, err := machine.ReadBundle(strings.NewReader(clitest.ReadFiles(t, dir)[id+".tar"]))
	if err != nil {
		t.Fatal(errText, err)
	}
	return b
}

func with(b machine.Bundle, changes machine.Bundle) machine.Bundle {
	b = maps.Clone(b)
	maps.Copy(b, changes)
	return b
}

func TestPlan(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	own, neighbour, foreign := bundleOf(t, dir, "a"), bundleOf(t, dir, "b"), bundleOf(t, t.TempDir(), "a")
	time.Sleep(time.Second) // the dates of certificates have whole seconds
	renewed := bundleOf(t, dir, "a", "--renew")
	node := with(own, machine.Bundle{"node-id": []byte("a")})
	settingsWith := func(line string) machine.Bundle {
		return machine.Bundle{machine.Settings: append(regexp.MustCompile(`(bootstrap|join).*`).ReplaceAll(own[machine.Settings], nil), line...)}
	}
	for name, c := range map[string]struct {
		has, gets machine.Bundle
		want      string
	}{
		"a new machine":         {nil, own, "[ca.pem gossip.key admin-token kek node.key node.pem http.key http.pem syllecta.toml] 0"},
		"a second run":          {node, own, "[] 0 <nil>"},
		"a renewal":             {node, renewed, "[node.key node.pem http.key http.pem] 0"},
		"half a renewal":        {with(node, machine.Bundle{"node.key": renewed["node.key"]}), renewed, "[node.pem http.key http.pem] 0"},
		"an older bundle":       {with(node, renewed), own, "[] 0 <nil>"},
		"a rotated key":         {with(node, machine.Bundle{"kek": foreign["kek"]}), own, "[] 1 <nil>"},
		"a public CA":           {with(node, machine.Bundle{"http.pem": foreign["http.pem"], "http.key": foreign["http.key"]}), renewed, "[node.key node.pem] 0"},
		"a key alone":           {machine.Bundle{"http.key": foreign["http.key"]}, own, "has no matching certificate"},
		"another cluster":       {node, foreign, "belong to different clusters"},
		"another node":          {with(node, renewed), neighbour, `certificate of node "b"`},
		"a wrong key":           {nil, with(own, machine.Bundle{"http.key": own["node.key"]}), "does not match"},
		"a damaged secret":      {nil, with(own, machine.Bundle{"kek": []byte("x")}), "key-encryption keys"},
		"an empty sole founder": {with(own, settingsWith("bootstrap = true")), with(own, settingsWith("")), "second cluster"},
	} {
		etc := t.TempDir()
		moved := func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("/etc/syllecta"), []byte(etc)) }
		for file, content := range c.has {
			if err := os.WriteFile(filepath.Join(etc, file), moved(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		svc := &service.Service{ConfigFile: filepath.Join(etc, machine.Settings), Environ: []string{"SYLLECTA_DATA_DIR=" + etc}}
		got := fmt.Sprint(machine.Planned(svc, with(c.gets, machine.Bundle{machine.Settings: moved(c.gets[machine.Settings])}), t.TempDir()))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestArchivesThatAreNoBundle(t *testing.T) {
	t.Parallel()
	for want, header := range map[string]tar.Header{
		`unexpected archive entry "../kek"`: {Name: "../kek"},
		`unexpected archive entry "kek"`:    {Name: "kek", Typeflag: tar.TypeSymlink, Linkname: "other"},
		"is larger than":                    {Name: "kek", Size: 1 << 40},
		"unexpected EOF":                    {Name: "./kek", Size: 1},
		"ca.pem is missing":                 {Name: "./"},
	} {
		var archive bytes.Buffer
		if err := tar.NewWriter(&archive).WriteHeader(&header); err != nil {
			t.Fatal(err)
		}
		if _, err := machine.ReadBundle(&archive); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
