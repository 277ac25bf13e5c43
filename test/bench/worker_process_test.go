package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// shellTurn takes a turn with a worker that is a shell script.
func shellTurn(t *testing.T, script string) (measurement, error) {
	dir := t.TempDir()
	program := workerProgram{path: "/bin/sh", script: filepath.Join(dir, "worker.sh")}
	if err := os.WriteFile(program.script, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	run, hangUp, err := program.connect(dir, "REDIS_URL=given")(t.Context(), task{Connections: 3})
	if err != nil {
		t.Fatal(err)
	}
	defer hangUp()
	return run(t.Context(), &meter{})
}

func TestWorkerProcessReportsItsLatencies(t *testing.T) {
	t.Parallel()
	m, err := shellTurn(t, `test -s "$1" && test "$REDIS_URL" = given && while read -r line; do
		case $line in *'"callers":3'*) echo 3 ;; {}) echo '[9000000, 1000000, 2000000]' ;; *) exit ;; esac
	done`)
	if err != nil || m.Operations != 3 || m.P50Ms != 2 || m.P99Ms != 9 {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestWorkerProcessThatFailsNamesTheCause(t *testing.T) {
	t.Parallel()
	m, err := shellTurn(t, `read -r line; echo 1; read -r line; echo 'not granted' >&2; exit 1`)
	if err == nil || !strings.Contains(err.Error(), "not granted") {
		t.Errorf("%+v, %v", m, err)
	}
}
