package main

import (
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	playDiskIfAsked()
	m.Run()
}

func TestSlowDisk(t *testing.T) {
	t.Parallel()
	runtime.LockOSThread() // the thread and its filter end with the test
	const flush = 20 * time.Millisecond
	stop, err := slowDisk(flush)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	// A real flush of these would fail. A busy machine can only make the wait longer.
	for name, call := range map[string]func() error{
		"fsync":     func() error { return syscall.Fsync(-1) },
		"fdatasync": func() error { return syscall.Fdatasync(-1) },
		"a child":   plan{path: "sync", args: []string{os.DevNull}}.command().Run,
	} {
		began := time.Now()
		if err := call(); err != nil || time.Since(began) < flush {
			t.Errorf("%s: %v after %s, want at least %s", name, err, time.Since(began), flush)
		}
	}
}
