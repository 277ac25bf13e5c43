package service

import (
	"errors"
	"testing"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/assert"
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
	assert.Must(t, err)
	assert.Equal(t, "NodeID", n.Cluster.NodeID, "n2")
	assert.Equal(t, "DataDir", n.Cluster.DataDir, `/home/a "b"`)
	assert.Equal(t, "LogLevel", n.LogLevel, "warn")
	assert.Equal(t, "NonVoter", n.Cluster.NonVoter, true)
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
