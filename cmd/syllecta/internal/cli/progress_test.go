package cli

import (
	"testing"
	"time"
)

func TestTransferLine(t *testing.T) {
	t.Parallel()
	m := &Transfer{what: "saved"}
	m.Write(make([]byte, 40_000))
	if got := m.Line(2 * time.Second); got != "saved 40 kB, 20 kB/s" {
		t.Error(got)
	}
	m.total = 80_400_000
	if got := m.Line(0); got != "saved 40 kB of 80 MB, 40 MB/s" {
		t.Error(got)
	}
	m.total, m.then = 40_000, "waiting"
	if got := m.Line(90 * time.Second); got != "saved 40 kB; waiting, 1m30s so far" {
		t.Error(got)
	}
}
