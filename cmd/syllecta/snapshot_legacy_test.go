package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/test/stored"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestLegacyDirectoriesAreRefusedUntouched(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	root, at, devPort := stored.Unpack(t, "581cd29"), freeAddresses(t, 1)[0], strconv.Itoa(testcluster.FreeBlock(t))
	for _, name := range stored.Directories {
		parent := t.TempDir()
		dir := filepath.Join(parent, "node1")
		if err := os.Rename(filepath.Join(root, name), dir); err != nil {
			t.Fatal(err)
		}
		check := func() {
			before := stored.Listing(t, parent)
			for _, args := range [][]string{
				{"server", "--data-dir", dir, "--http-addr", at.http, "--raft-addr", at.raft, "--gossip-addr=", "--bootstrap"},
				{"recover", "--data-dir", dir, "--yes"},
				{"dev", "--data-dir", parent, "--nodes=1", "--port", devPort},
			} {
				text, code := runToItsEnd(t, args)
				if code != cli.ExitFailure || !strings.Contains(text, "release 581cd29") || !strings.Contains(text, "snapshot save") {
					t.Errorf("%s on %s: exit code %d, %s", args[0], name, code, text)
				}
			}
			if after := stored.Listing(t, parent); after != before {
				t.Errorf("%s was\n%sand is\n%s", name, before, after)
			}
		}
		check()
		if err := os.Link(filepath.Join(root, "peers.json"), filepath.Join(dir, "peers.json")); err != nil {
			t.Fatal(err)
		}
		check()
	}
}

func runToItsEnd(t *testing.T, args []string) (text string, code int) {
	t.Helper()
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), devTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	out, _ := cmd.CombinedOutput() // the exit code tells
	return string(out), cmd.ProcessState.ExitCode()
}

func TestLegacyBackupMigrates(t *testing.T) {
	t.Parallel()
	name := filepath.Join(stored.Unpack(t, "581cd29"), "wal-log")
	read := func(path string) []byte {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	var told struct{ AuditHash string }
	if err := json.Unmarshal(read(name+".json"), &told); err != nil {
		t.Fatal(err)
	}
	backup, saved := read(name+".backup"), name+".saved"
	old := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(backup)
	})
	token := "--admin-token-file=" + clitest.WriteFile(t, clitest.Token, 0o600)
	node := startServer(t, token)
	for _, step := range []struct {
		want string
		args []string
	}{
		{"5 records, 2 locks", []string{"snapshot", "save", saved, token, "--server", old.URL}},
		{"undamaged", []string{"snapshot", "verify", saved}},
		{"release 581cd29", []string{"snapshot", "inspect", saved}},
		{"restored", []string{"snapshot", "restore", saved, "--yes", token, "--server", node.url}},
		{"entry 10 has the expected hash", []string{"audit", "verify", "--expect", told.AuditHash, token, "--server", node.url}},
	} {
		if out, errText, code := program.Run(t, nil, step.args...); code != 0 || !strings.Contains(out+errText, step.want) {
			t.Fatalf("%v: exit code %d, %s%s", step.args, code, out, errText)
		}
	}
	if !bytes.Equal(read(saved), backup) {
		t.Error("the saved file is not what the release sent, so the release cannot restore it")
	}
}
