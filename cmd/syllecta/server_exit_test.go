package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestFailedServerExitsAlthoughItsLogBlocks makes a node fail while its log is a full pipe that nobody reads.
func TestFailedServerExitsAlthoughItsLogBlocks(t *testing.T) {
	t.Parallel()
	path, err := binary()
	assert.Must(t, err)
	const nodeUser = 4711
	dir := t.TempDir()
	asRoot := os.Geteuid() == 0 && os.Chown(dir, nodeUser, nodeUser) == nil
	unread, log, err := os.Pipe()
	assert.Must(t, err)
	defer log.Close()
	defer unread.Close()

	at := freeAddresses(t, 1)[0]
	cmd := exec.Command(path, "server", "--data-dir="+dir, "--http-addr="+at.http, "--raft-addr="+at.raft,
		"--gossip-addr=", "--bootstrap")
	cmd.Stderr = log
	assert.Must(t, cmd.Start())
	patience := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
	defer patience.Reset(0)
	testcluster.Eventually(t, "the node is ready", func() bool { return isReady(at.http) })

	go func() { _, _ = log.Write(make([]byte, 4<<20)) }() // blocks until the test closes the pipe
	assert.Must(t, os.Remove(filepath.Join(dir, "cluster.json")))
	err = cmd.Wait()
	if cmd.ProcessState.ExitCode() != cli.ExitFailure {
		t.Fatalf("got %v, want exit code %d", err, cli.ExitFailure)
	}

	info, err := os.Stat(filepath.Join(dir, "node-id"))
	assert.Must(t, err)
	if uid := info.Sys().(*syscall.Stat_t).Uid; asRoot && uid != nodeUser {
		t.Errorf("the owner of node-id: got %d, want %d", uid, nodeUser)
	}
}
