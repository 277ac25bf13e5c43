package settings

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestDefaultsOfTheService(t *testing.T) {
	t.Parallel()
	const own = "node_id = 'n9'\ndata_dir = '/srv/nowhere'\nraft_advertise = '10.0.0.9:4100'\nhttp_advertise = 'node1:4000'\n"
	for name, c := range map[string]struct {
		host, file, variable string
		data                 map[string]string
		want, overridden     string
	}{
		"a new node":               {host: "node1", want: "node1 node1:4100 DIR"},
		"a new node in a domain":   {host: "node1.example", want: "node1.example node1.example:4100 DIR"},
		"the file applies":         {host: "node1", file: own, want: "n9 10.0.0.9:4100 /srv/nowhere"},
		"a certificate has the id": {host: "node1", file: "node_ca_file = 'a'\nnode_cert_file = 'b'\nnode_key_file = 'c'", want: " node1:4100 DIR"},
		"a variable wins":          {host: "node1", file: own, variable: "SYLLECTA_NODE_ID=n8", want: "n8 10.0.0.9:4100 /srv/nowhere", overridden: "node_id"},
		"a new domain":             {host: "node1.example", data: map[string]string{"node-id": "n7", hostNameFile: "node1"}, want: "n7 node1:4100 DIR"},
		"a new name":               {host: "node10", data: map[string]string{"node-id": "node1", hostNameFile: "node1"}, want: "node1 node10:4100 DIR"},
		"upgraded": {
			host: "node1.example", file: own, data: map[string]string{"node-id": "node1", "upgraded": ""},
			want: "node1 node1:4100 DIR", overridden: "data_dir node_id raft_advertise",
		},
		"upgraded, with an id that is not the host name": {
			host: "node1.example", variable: "SYLLECTA_NODE_ID=node1", data: map[string]string{"node-id": "node1", "upgraded": ""},
			want: "node1 node1.example:4100 DIR",
		},
		"not the service": {host: "node1", file: "data_dir = 'd'", variable: serviceVariable + "=", want: "  d"},
	} {
		dir := t.TempDir()
		files := map[string]string{"settings": c.file}
		maps.Copy(files, c.data)
		for file, content := range files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(content+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		m := machine{func() (string, error) { return c.host, nil }, dir, filepath.Join(dir, "upgraded")}
		n, err := m.load(new(pflag.FlagSet), []string{serviceVariable + "=1", c.variable}, filepath.Join(dir, "settings"))
		got := n.Cluster.NodeID + " " + n.Cluster.RaftAdvertise + " " + strings.Replace(n.Cluster.DataDir, dir, "DIR", 1)
		if assert.NoError(t, name, err) {
			assert.Equal(t, name+": node ID, Raft address and data directory", got, c.want)
			assert.Equal(t, name+": overridden", strings.Join(slices.Sorted(maps.Keys(n.Overridden)), " "), c.overridden)
		}
	}
}
