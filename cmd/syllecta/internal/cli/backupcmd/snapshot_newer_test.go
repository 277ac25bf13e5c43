package backupcmd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
)

// newerBackup has a form of the state that no release knows yet.
func newerBackup(t *testing.T, descriptionVersion uint16) []byte {
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file)
	if err != nil {
		t.Fatal(err)
	}
	description := fmt.Appendf(nil, `{"clusterId":"c1","clusterName":"blue","version":"9.0.0","index":3,"featureLevel":%d}`, fsm.FeatureLevel+1)
	if err := errors.Join(w.Begin(fsm.SectionForeign+1, descriptionVersion), w.Append(description), w.Begin(1, fsm.FeatureLevel+1),
		w.Append([]byte("state")), w.Begin(2, 1), w.Append(make([]byte, 1<<20)), w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestSnapshotSaveKeepsANewerBackup(t *testing.T) {
	t.Parallel()
	newer := newerBackup(t, 1)
	changed := bytes.Clone(newer)
	changed[len(changed)/2] ^= 1
	for name, c := range map[string]struct {
		sent []byte
		flag string
		code int
		want string
	}{
		"whole":               {newer, "--force", cli.ExitOK, "from cluster blue at index 3"},
		"as JSON":             {newer, "--json", cli.ExitOK, `"checksumsOnly"`},
		"changed":             {changed, "--force", cli.ExitUnreachable, "incomplete or damaged"},
		"cut off":             {newer[:len(newer)-1], "--force", cli.ExitUnreachable, "incomplete or damaged"},
		"unknown description": {newerBackup(t, 2), "--force", cli.ExitFailure, "use the cluster's version of syllecta"},
	} {
		a, path := newSnapshotAPI(t), filepath.Join(t.TempDir(), "backup")
		a.save = c.sent
		out, errText, code := program.Run(t, a.env(), "snapshot", "save", path, c.flag)
		kept, _ := os.ReadFile(path) // it is missing after a failure
		clitest.CheckExit(t, name, code, c.code, out+errText)
		assert.Contains(t, name+": output", out+errText, c.want)
		assert.Equal(t, name+": the backup is kept", bytes.Equal(kept, c.sent), code == cli.ExitOK)
		if code == cli.ExitOK {
			assert.Contains(t, name+": stderr", errText, "only its checksums")
		} else {
			assert.Lacks(t, name+": stderr", errText, "only its checksums")
		}
	}
}
