package backupcmd

import "testing"

func TestSpoolDir(t *testing.T) {
	t.Parallel()
	tmp := t.TempDir()
	missing := tmp + "/missing"
	for _, c := range []struct{ variable, usual, want string }{{"named", tmp, "named"}, {"", tmp, tmp}, {"", missing, "data"}} {
		env := map[string]string{"TMPDIR": c.variable, "SYLLECTA_DATA_DIR": "data"}
		if dir, beside := spoolDir(func(name string) string { return env[name] }, missing, c.usual); dir != c.want || beside != (dir == "data") {
			t.Errorf("%+v: got %s, %t", c, dir, beside)
		}
	}
}
