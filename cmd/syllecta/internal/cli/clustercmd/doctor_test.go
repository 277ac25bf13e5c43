package clustercmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestDoctor(t *testing.T) {
	t.Parallel()
	const closed, fine = "http://127.0.0.1:1", `{"passed":["disk_low"]}`
	const stuck = `{"warnings":[{"code":"events_stuck","severity":"warning","sourceId":"src_1","text":"1 event keeps failing","action":"a"}]}`
	ready := clitest.NewNode(t, func(_ http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), clitest.Token) {
			t.Error("a server that the user did not name got the token")
		}
	}).URL
	behind := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "[+]running ok\n[-]applied failed: it lacks entries", http.StatusServiceUnavailable)
	}).URL
	// node starts n1, which knows n2 at a URL. Without warnings it redirects to n2.
	node := func(n2, warnings string) string {
		return clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/readyz":
			case r.URL.Path == "/v1/admin/cluster":
				fmt.Fprintf(w, `{"clusterName":"prod","leaderId":"n2","voters":3,"healthyVoters":3,"failureTolerance":1,`+
					`"nodes":[{"id":"n2","reachable":true,"httpUrl":%q},{"id":"n3"}]}`, n2)
			case r.URL.RawQuery == "nodesOnly=true":
				io.WriteString(w, fine)
			case warnings == "":
				http.Redirect(w, r, n2+r.URL.Path, http.StatusTemporaryRedirect)
			default:
				io.WriteString(w, warnings)
			}
		}).URL
	}
	refusing := clitest.NewAdminAPI(t, map[string]string{"GET /readyz": "{}", "GET /v1/admin/cluster": clitest.Problem(403, "invalid_api_key")}).URL
	busy := clitest.NewAdminAPI(t, map[string]string{"GET /readyz": "{}", "GET /v1/admin/cluster": clitest.Problem(503, "busy")}).URL
	for _, c := range []struct {
		server string
		exit   int
		want   string
	}{
		{node(ready, fine), cli.ExitOK, "\n\nAll 4 checks passed.\n"},
		{node(ready, `{"warnings":[{"severity":"error","tenant":"shop","sourceId":"src_1","count":31,"text":"adyen/eu fails","action":"a\nb"}]}`),
			cli.ExitFailure, "✕ shop: adyen/eu fails. 31 events are waiting.\n    a\n    b\n3 other checks passed.\n"},
		{node(closed, fine), cli.ExitFailure, "✕ n2 responds to the other nodes, but not to this machine"},
		{node(closed, `{"warnings":[{"code":"node_down","severity":"error","target":"n2","text":"n2 is down","action":"a"}]}`),
			cli.ExitFailure, "✕ n2 is down.\n    a\n3 other checks passed.\n"},
		{node(closed, fine), cli.ExitFailure, "is a load balancer, followers must forward: set --public-url"},
		{node(ready, stuck), cli.ExitOK, "! 1 event keeps failing.\n    a\n3 other checks passed.\n"},
		{node(behind, stuck), cli.ExitFailure, "! 1 event keeps failing."},
		{node(closed, ""), cli.ExitFailure, "! The tenants were not checked"},
		{node(behind, fine), cli.ExitFailure, "✕ n2 is not ready: it lacks entries."},
		{closed + "," + node(ready, fine), cli.ExitFailure, "prod works. 3 of 3 voters healthy"},
		{closed, cli.ExitUnreachable, "check that the node is running"},
		{strings.Replace(behind, "http", "https", 1), cli.ExitUnreachable, "use an http:// URL"},
		{busy, cli.ExitUnreachable, "No node serves requests from this machine."},
		{busy + "," + node(ready, fine), cli.ExitFailure, "syllecta manual emergencies/requests-failing.md"},
		{refusing, cli.ExitNotAuthorised, "does not know this admin token"},
	} {
		env := map[string]string{"SYLLECTA_SERVER": c.server, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
		out, errText, exit := program.Run(t, env, "doctor")
		clitest.CheckExit(t, c.want, exit, c.exit, out+errText)
		assert.Equal(t, c.want+": stderr", errText, "")
		assert.Contains(t, "stdout", out, c.want)
		if out, _, exit := program.Run(t, env, "doctor", "--json"); exit != c.exit || !json.Valid([]byte(out)) {
			t.Errorf("with --json: exit %d\n%s", exit, out)
		}
	}
}

func TestRefusedWebhooksDoNotWait(t *testing.T) {
	t.Parallel()
	term := &cli.Terminal{}
	warning := types.Warning{Code: "source_refusing", SourceID: "src_1", Count: 31, Text: "stripe/eu has refused 31 webhooks"}
	if text := diagnosisText(term, &diagnosis{WarningList: types.WarningList{Warnings: []types.Warning{warning}}}); !strings.Contains(text, "31 webhooks.\n") {
		t.Errorf("refused webhooks do not wait:\n%s", text)
	}
}

func TestDoctorBeginsWithWhatFails(t *testing.T) {
	t.Parallel()
	failing := func(code, target string) string {
		return fmt.Sprintf(`{"code":%q,"severity":"error","target":%q,"text":"%[2]s has %[1]s"}`, code, target)
	}
	for warnings, want := range map[string]string{
		failing("disk_low",
			"n1"): "prod is rejecting new claims and webhooks. 3 of 3",
		failing("disk_low", "n2") + "," + failing("memory_low", "n3"):                         "prod is rejecting new claims and webhooks.",
		failing("node_down", "n2") + "," + failing("disk_low", "n3"):                          "prod is rejecting new claims and webhooks.",
		failing("disk_low", "n2"):                                                             "n2 has disk_low. 3 of 3",
		failing("node_down", "n2") + "," + failing("kek_missing", "n3"):                       "n3 has kek_missing.",
		`{"code":"plan_nearly_used","severity":"error","tenant":"shop","text":"all is used"}`: "shop: all is used.",
		`{"code":"disk_low","severity":"warning","target":"n1"}`:                              "prod works.",
		failing("node_down", "n2"):                                                            "prod works.",
	} {
		node := clitest.NewAdminAPI(t, map[string]string{
			"GET /readyz": "{}", "GET /v1/admin/warnings": `{"warnings":[` + warnings + `]}`,
			"GET /v1/admin/cluster": `{"clusterName":"prod","leaderId":"n1","voters":3,"healthyVoters":3,"failureTolerance":1,"nodes":[` +
				`{"id":"n1","voter":true,"reachable":true,"lag":0},{"id":"n2","voter":true,"reachable":true,"lag":0},` +
				`{"id":"n3","voter":true,"reachable":true,"lag":0}]}`,
		})
		env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
		if out, errText, exit := program.Run(t, env, "doctor"); exit != cli.ExitFailure || !strings.HasPrefix(out, want) {
			t.Errorf("exit %d\n%s%s\nwant %s", exit, out, errText, want)
		}
	}
}

func TestDoctorAddsChecksThatAnOlderLeaderLacks(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/v1/admin/warnings":
			io.WriteString(w, `{"leaderId":"n2","voters":3}`)
		case r.URL.RawQuery == "nodesOnly=true":
			io.WriteString(w, `{"warnings":[{"code":"secrets_differ","text":"new"},{"code":"disk_low"},{"code":"clock_off"}]}`)
		default:
			io.WriteString(w, `{"warnings":[{"code":"disk_low","text":"old"}],"passed":["clock_off"]}`)
		}
	})
	out, _, _ := program.Run(t, map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}, "doctor")
	if !strings.Contains(out, "! new.") || strings.Count(out, "!") != 2 {
		t.Error(out)
	}
}

func TestDoctorNotesThatThereAreNoBackups(t *testing.T) {
	t.Parallel()
	const fine = "All 3 checks passed.\n"
	const noted = "\n\nNote: Scheduled backups are not configured: no node sets backup_dir or backup_url.\n" +
		"    to set them up, see: syllecta manual tasks/backup.md\n" + fine
	for name, c := range map[string]struct{ nodes, text, json string }{
		"none":             {`{"reachable":true,"schedulesBackups":false}`, noted, `"notes":[{"code":"no_backups",`},
		"some":             {`{"reachable":true,"schedulesBackups":true}`, "\n\n" + fine, `"notes":[]`},
		"not yet reported": {`{"reachable":true,"lag":0}`, "\n\n" + fine, `"notes":[]`},
		"no members":       {``, "\n\n" + fine, `"notes":[]`},
	} {
		node := clitest.NewAdminAPI(t, map[string]string{
			"GET /readyz":            "{}",
			"GET /v1/admin/warnings": "{}",
			"GET /v1/admin/cluster":  `{"leaderId":"n1","voters":1,"nodes":[` + c.nodes + `]}`,
		})
		env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
		if out, _, exit := program.Run(t, env, "doctor"); exit != cli.ExitOK || !strings.HasSuffix(out, c.text) {
			t.Errorf("%s: got exit %d and %q, want 0 and the end %q", name, exit, out, c.text)
		}
		out, _, exit := program.Run(t, env, "doctor", "--json")
		compact := strings.Join(strings.Fields(out), "")
		if exit != cli.ExitOK || !strings.Contains(compact, c.json) {
			t.Errorf("%s: got exit %d and %s, want 0 and %s", name, exit, out, c.json)
		}
	}
}

func TestNodeWithoutClusterSaysWhy(t *testing.T) {
	t.Parallel()
	const reason = "ndoe1:4100 (the host name does not resolve)"
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/readyz":
			http.Error(w, "[-]member failed: "+reason, http.StatusServiceUnavailable)
		case "/v1/admin/cluster":
			io.WriteString(w, viewJSON("", "0 0 0"))
		default:
			io.WriteString(w, "{}")
		}
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	if out, _, _ := program.Run(t, env, "cluster", "status"); !strings.Contains(out, reason) {
		t.Errorf("cluster status printed\n%s\nwant %q", out, reason)
	}

	out, _, _ := program.Run(t, env, "doctor")
	for _, want := range []string{reason, "emergencies/cannot-join.md"} {
		if !strings.Contains(out, want) {
			t.Errorf("doctor printed\n%s\nwant %q", out, want)
		}
	}
	for _, wrong := range []string{"is unavailable", "load balancer"} {
		if strings.Contains(out, wrong) {
			t.Errorf("doctor printed\n%s\nwant nothing about %q", out, wrong)
		}
	}
}

func TestDoctorComparesClusters(t *testing.T) {
	t.Parallel()
	member := func(clusterID, warnings string) string {
		return clitest.NewAdminAPI(t, map[string]string{
			"GET /readyz":            "{}",
			"GET /v1/admin/warnings": warnings,
			"GET /v1/admin/cluster":  `{"clusterName":"prod","clusterId":"` + clusterID + `","leaderId":"n1","voters":1}`,
		}).URL
	}
	const passed = `{"passed":["two_clusters"]}`
	doctor := func(t *testing.T, servers ...string) (d diagnosis, exit int) {
		env := map[string]string{"SYLLECTA_SERVER": strings.Join(servers, ","), "SYLLECTA_ADMIN_TOKEN": clitest.Token}
		out, _, exit := program.Run(t, env, "doctor", "--json")
		assert.Must(t, json.Unmarshal([]byte(out), &d))
		return d, exit
	}
	old1 := member("old", passed)
	old2 := member("old", passed)
	empty := member("new", passed)

	t.Run("two clusters", func(t *testing.T) {
		d, exit := doctor(t, empty, old1, old2)
		assert.Equal(t, "exit code", exit, cli.ExitFailure)
		if len(d.Warnings) != 1 {
			t.Fatalf("got the warnings %v, want one", d.Warnings)
		}
		assert.Equal(t, "code", d.Warnings[0].Code, "two_clusters")
		assert.Contains(t, "text", d.Warnings[0].Text, "new at "+empty+"; old at "+old1+", "+old2)
		assert.Contains(t, "summary", d.Summary, "different clusters")
		assert.Equal(t, "the check has passed", slices.Contains(d.Passed, "two_clusters"), false)
	})
	t.Run("one cluster", func(t *testing.T) {
		_, exit := doctor(t, old1, old2)
		assert.Equal(t, "exit code", exit, cli.ExitOK)
	})
	t.Run("a node does not know the id yet", func(t *testing.T) {
		_, exit := doctor(t, member("", passed), old1)
		assert.Equal(t, "exit code", exit, cli.ExitOK)
	})
	t.Run("the cluster reports it already", func(t *testing.T) {
		d, _ := doctor(t, member("recovered", `{"warnings":[{"code":"two_clusters"}]}`), old1)
		assert.Equal(t, "warnings", len(d.Warnings), 1)
	})
}
