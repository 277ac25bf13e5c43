package packages

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func startCluster(t *testing.T, binary string) *testcluster.Cluster {
	t.Helper()
	cluster, dir := new(testcluster.Cluster), t.TempDir()
	t.Cleanup(cluster.Stop)
	assert.Must(t, cluster.Start(binary, dir, nil))
	return cluster
}

// newTenant returns the environment of a client that has no records yet.
func newTenant(t *testing.T, cluster *testcluster.Cluster) []string {
	t.Helper()
	_, _, key, err := cluster.NewTenant(t.Context(), types.NewTenant{})
	assert.Must(t, err)
	return []string{"SYLLECTA_SERVER=" + cluster.Servers, "SYLLECTA_API_KEY=" + key}
}

// checkBinary runs the job with a binary as both the servers and the command line.
func checkBinary(t *testing.T, binary string) {
	t.Helper()
	checkJob(newShell(t, newTenant(t, startCluster(t, binary))...), binary)
}

// checkJob claims, saves and replays with curl, and then runs a command twice under `syllecta once`.
func checkJob(sh shell, binary string) {
	sh.t.Helper()
	const curl = `curl -sSL --fail --noproxy '*' --retry 5 "${SYLLECTA_SERVER%%,*}/v1/record" -H "Authorization: Bearer $SYLLECTA_API_KEY" `
	const claim = curl + `-d '{"scope":"orders","key":"1","owner":"test"}'`
	var lock struct{ Token string }
	if out := sh.run(claim + " 2>/dev/null"); json.Unmarshal([]byte(out), &lock) != nil || lock.Token == "" {
		sh.t.Fatalf("the first claim got no lock: %s", out)
	}
	sh.run(curl + fmt.Sprintf(`-X PUT -d '{"scope":"orders","key":"1","token":%q,"status":201,"body":{"paid":7}}'`, lock.Token))
	sh.expect(`"body":{"paid":7}`, claim)

	checkRunsOnce(sh, binary+` once --scope deploy --key 1 -- sh -c 'echo ran >>runs; echo "$0"'`)
}

// checkClient runs a program of testdata, which uses the installed client.
func checkClient(sh shell, program, command string) {
	sh.t.Helper()
	sh.run("cp " + programs + "/" + program + " .")
	checkRunsOnce(sh, command)
}

func checkTypeScript(sh shell) {
	sh.t.Helper()
	checkClient(sh, "main.mjs", "node main.mjs")
	sh.expect("function", `node -p 'typeof require("syllecta").Syllecta'`)
}

// checkRunsOnce runs a command twice. The command's work adds a line to the file runs, and its result is the command's argument.
func checkRunsOnce(sh shell, command string) {
	sh.t.Helper()
	sh.expect("receipt-1\n", command+" receipt-1")
	sh.expect("receipt-1\n", command+" receipt-2")
	if runs := read(sh.t, sh.dir+"/runs"); runs != "ran\n" {
		sh.t.Errorf("%s: the work must run once, but it wrote %q", command, runs)
	}
}
