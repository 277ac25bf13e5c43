package main

import (
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// slowReader takes much longer for each part of the output than the patience of the test.
type slowReader struct{ got strings.Builder }

func (r *slowReader) Write(b []byte) (int, error) {
	time.Sleep(100 * time.Millisecond)
	return r.got.Write(b)
}

func TestOnceKeepsOutputForASlowReader(t *testing.T) {
	t.Parallel()
	const script = "head -c 60000 /dev/zero; printf end" // more than one read takes, and less than a pipe holds
	for name, child := range map[string]string{
		"alone":                    "",
		"a child holds the output": "; yes >&2 &", // until its pipe is closed
	} {
		var out slowReader
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script+child)
		cmd.Stdout, cmd.Stderr = &out, io.Discard
		if err := runStoppable(cmd, time.Millisecond); err != nil || out.got.Len() != 60003 {
			t.Errorf("%s: got %d bytes, %v", name, out.got.Len(), err)
		}
	}
}
