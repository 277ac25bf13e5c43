package testcluster

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestPortsAreReserved has a second process take many ports while this one has as many, on which nobody listens.
func TestPortsAreReserved(t *testing.T) {
	addresses, err := FreeAddresses(2000)
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("SECOND") != "" {
		os.Stdout.WriteString(strings.Join(addresses, " ") + "\n")
		return
	}
	second := exec.Command(os.Args[0], "-test.run=^TestPortsAreReserved$")
	second.Env = append(os.Environ(), "SECOND=1", "TMPDIR="+t.TempDir())
	out, err := second.Output()
	seen := map[string]bool{}
	line, _, _ := strings.Cut(string(out), "\n")
	for _, address := range append(addresses, strings.Fields(line)...) {
		seen[address] = true
	}
	if err != nil || len(seen) != 2*len(addresses) {
		t.Errorf("got %d different addresses (%v), want %d", len(seen), err, 2*len(addresses))
	}
}
