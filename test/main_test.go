package test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

var (
	binaryFlag    = flag.String("binary", "", "`path` of the binary to test; none builds it")
	killsFlag     = flag.Int("kills", 4, "`number` of kills in TestKill and TestBackup, and of clusters in TestBootstrapRaces")
	seedFlag      = flag.Uint64("seed", 0, "`seed` of TestKill's choices; 0 takes a new one")
	pauseFlag     = flag.Duration("pause", 20*time.Millisecond, "how long clients pause at most between two calls beside faults")
	cutFlag       = flag.Duration("cut", 2*time.Second, "how long TestPartition keeps a node cut off")
	roundsFlag    = flag.Int("rounds", 1, "how often TestRollingRestart restarts all nodes, and TestHungDisk hangs the leader's disk")
	loadFlag      = flag.Duration("load", 0, "how long TestLoad runs; 0 skips it")
	recordsFlag   = flag.Int("records", 0, "how many records TestExpiry restores; 0 skips it")
	keysFlag      = flag.Int("keys", 60, "how many keys TestContention has many clients claim, twice")
	eventsFlag    = flag.Int("events", 800, "how many events TestWebhooks sends")
	powerCutsFlag = flag.Int("power-cuts", 3, "`number` of power cuts in TestPowerCuts, for each log store")
	storeFlag     = flag.String("log-store", "auto", "log `store` of all nodes that are started: auto, boltdb or wal")
)

const patience, pollInterval = testcluster.Patience, testcluster.PollInterval

var eventually = testcluster.Eventually

// binary is the path of the program under test.
var binary string

func TestMain(m *testing.M) {
	flag.Parse()
	testcluster.CleanEnvironment()
	testcluster.RunMoreAtATime()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "syllecta-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if binary, err = findBinary(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if reportUndescribed() {
		return 1
	}
	return code
}

// findBinary returns the binary named by the flag, or builds one in dir.
func findBinary(dir string) (string, error) {
	if *binaryFlag != "" {
		path, err := filepath.Abs(*binaryFlag)
		if err != nil {
			return "", fmt.Errorf("-binary: %w", err)
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("-binary: %w", err)
		}
		return path, nil
	}
	return testcluster.Build(dir)
}
