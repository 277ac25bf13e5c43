package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// stallingDir names an environment variable. If it is set, the test is the process that stalls a volume at that directory.
const stallingDir = "TEST_STALLING_DIR"

func TestVolumeResumesWhenItsTestIsKilled(t *testing.T) {
	testcluster.NeedRoot(t)
	if dir := os.Getenv(stallingDir); dir != "" {
		NewVolume(t, dir).Stall()
		fmt.Println("stalled")
		time.Sleep(testcluster.Patience)
		return
	}
	NewVolume(t, t.TempDir()) // skips this test on a machine that cannot make volumes
	dir := t.TempDir()
	owner := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	owner.Env = append(os.Environ(), stallingDir+"="+dir)
	log := filepath.Join(t.TempDir(), "log")
	p, err := testcluster.StartProcess(owner, log, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	testcluster.Eventually(t, "the volume stalls", func() bool {
		text, _ := os.ReadFile(log)
		return string(text) == "stalled\n"
	})

	// Creating the file may hang already, if the journal's stuck commit has the directory.
	flushed := make(chan error, 1)
	go func() { flushed <- createAndFlush(filepath.Join(dir, "file")) }()
	select {
	case err := <-flushed:
		t.Fatalf("a flush on the stalled volume returned %v, want it to hang", err)
	case <-time.After(200 * time.Millisecond):
	}

	p.Kill()
	select {
	case err := <-flushed:
		if err != nil {
			t.Errorf("the flush returned %v, want success", err)
		}
	case <-time.After(testcluster.Patience):
		t.Fatal("the flush still hangs after the volume's test was killed")
	}
}

func createAndFlush(path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}
