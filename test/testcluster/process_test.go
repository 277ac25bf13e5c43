package testcluster

import (
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestProcessReceivesSIGHUPUnderNohup(t *testing.T) {
	Need(t, "cat")
	signal.Ignore(syscall.SIGHUP) // as nohup does
	t.Cleanup(func() { signal.Reset(syscall.SIGHUP) })

	p, err := StartProcess(exec.Command("cat"), "", nil)
	assert.Must(t, err)
	t.Cleanup(p.Kill)

	p.Signal(syscall.SIGHUP)
	assert.Equal(t, "SIGHUP ended the process", p.AwaitExit(), true)
}
