package redis

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

var (
	binary       = flag.String("binary", "", "absolute `path` of the binary to test; none builds it")
	kills        = flag.Int("kills", 2, "how often TestFailover kills the leader, for each fault")
	writeScripts = flag.Bool("write-scripts", false, "print the rows that the script table lacks")
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "6") // unless the command line says otherwise: the tests mostly wait for leases
	flag.Parse()
	if err := run(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(m *testing.M) error {
	if flag.NArg() == 2 {
		return runGoDriver(flag.Arg(0), flag.Arg(1))
	}
	dir, err := os.MkdirTemp("", "syllecta-locks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if *binary == "" {
		if *binary, err = testcluster.Build(dir); err != nil {
			return err
		}
	}
	m.Run()
	return nil
}

var eventually = testcluster.Eventually
