package service

import (
	"errors"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

func TestSettingsOfTheService(t *testing.T) {
	t.Parallel()
	variables := clitest.WriteFile(t, "# SYLLECTA_NODE_ID=no\nSYLLECTA_NODE_ID=n1\r\n SYLLECTA_NODE_ID = \"n2\"\nMORE=--log-level \\\nwarn\n", 0o600)
	s, err := parse(`ExecStart={ path=/usr/bin/syllecta ; argv[]=/usr/bin/syllecta server --non-voter $MORE ; ignore_errors=no ; pid=0 }
Environment=SYLLECTA_NODE_ID=n0 "SYLLECTA_DATA_DIR=/home/a \"b\"" SYLLECTA_LOG_LEVEL=debug
EnvironmentFiles=/nowhere (ignore_errors=yes)
EnvironmentFiles=` + variables + " (ignore_errors=no)\nProtectHome=yes\n")
	if err != nil {
		t.Fatal(err)
	}
	n, err := s.Settings()
	if err != nil || n.Cluster.NodeID != "n2" || n.Cluster.DataDir != `/home/a "b"` || n.LogLevel != "warn" || !n.Cluster.NonVoter {
		t.Errorf("got %v, %v", n.Changed, err)
	}
	if s.Reaches(n) == nil {
		t.Error("the service reaches /home")
	}
	if _, err := parse("LoadState=not-found\nActiveState=inactive\n"); !errors.Is(err, ErrNone) {
		t.Errorf("without a unit: got %v", err)
	}
}

func TestLocalNodeWithoutTLS(t *testing.T) {
	t.Parallel()
	for listens, want := range map[string]string{
		"127.0.0.1:4000": "http://127.0.0.1:4000", "0.0.0.0:80": "http://127.0.0.1:80", "[fd00::1]:4000": "http://[fd00::1]:4000",
	} {
		got := localNode(settings.Node{HTTPAddr: listens, SecretsDir: "/s", Cluster: cluster.Config{HTTPURL: "http://node1:4000"}})
		if got != (cli.LocalNode{URL: want, AdminTokenFile: "/s/admin-token"}) {
			t.Errorf("%s: got %+v", listens, got)
		}
	}
}
