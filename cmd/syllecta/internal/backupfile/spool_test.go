package backupfile

import (
	"io"
	"strings"
	"testing"
)

func TestSpoolLeavesSpaceForTheNode(t *testing.T) {
	t.Parallel()
	for _, beside := range []bool{false, true} {
		in := strings.NewReader(strings.Repeat("x", 1<<20))
		f, err := Open(t.Context(), StandardInput, Options{Stdin: in, SpoolDir: t.TempDir(), SpoolBesideData: beside})
		if err != nil {
			t.Fatal(err)
		}
		f.source.(*spool).kept = 1 << 62
		if _, err := io.ReadAll(f); (err != nil) != beside || f.Close() != nil {
			t.Errorf("beside the data: %t, %v", beside, err)
		}
	}
}
