package nodecmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/dev"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func TestReadyTextIsOneScreen(t *testing.T) {
	t.Parallel()
	v := dev.Ready{DataDir: "/data", Temporary: true, AdminTokenFile: "/my data/admin-token", Tenant: "demo", APIKey: "ck_x", Backoffice: "http://localhost:4000/backoffice/in/x"}
	v.URLs.API, v.URLs.Metrics = "http://localhost:4000", "http://localhost:4000/metrics"
	for i := range 3 {
		v.Nodes = append(v.Nodes, dev.NodeInfo{
			Name: fmt.Sprintf("node%d", i+1), Role: "follower", URL: fmt.Sprintf("http://127.0.0.1:%d", 4000+i), PID: 1,
			Log: fmt.Sprintf("/data/node%d.log", i+1),
		})
	}
	text := (&devReport{t: &cli.Terminal{}}).readyText(v)
	if n := strings.Count(text, "\n"); n > 20 {
		t.Errorf("%d lines", n)
	}
	for _, want := range []string{
		"node2  follower  http://127.0.0.1:4001    1  /data/node2.log", "http://localhost:4000/backoffice/in/x", "http://localhost:4000/metrics",
		"http://localhost:4000/v1/t/demo/webhooks/PROVIDER", "curl -L -X POST http://localhost:4000/v1/record", "curl -L -X PUT http://localhost:4000/v1/record",
		`-d '{"scope":"orders","key":"order-2001"}'`, `"body":{"status":"paid"}}'`, "Ctrl-C", "is removed",
		"\nexport SYLLECTA_SERVER=http://127.0.0.1:4000,http://127.0.0.1:4001,http://127.0.0.1:4002\n",
		"\nexport SYLLECTA_API_KEY=ck_x\n", "\nexport SYLLECTA_ADMIN_TOKEN_FILE='/my data/admin-token'\n",
		filepath.Base(os.Args[0]),
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
}

// TestEventText has a node log what would clear the terminal, in two lines.
func TestEventText(t *testing.T) {
	t.Parallel()
	e := dev.Event{Event: "warning", Node: "node1", Level: "WARN", Message: "\x1b[2Jgone\nfor good"}
	if got, want := (&devReport{t: &cli.Terminal{}}).eventText(e), "node1 warn: \uFFFD[2Jgone; for good"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDevIsPatient(t *testing.T) {
	t.Parallel()
	if got := newDev(&cli.Terminal{}, "").Flag("raft-multiplier").DefValue; got != "3" {
		t.Errorf("the raft multiplier is %s", got)
	}
}

func TestReadyTextForAnotherMachine(t *testing.T) {
	t.Parallel()
	r := dev.Ready{Nodes: []dev.NodeInfo{{Name: "node1", URL: "http://127.0.0.1:4000"}}}
	r.URLs.API = "http://127.0.0.2:4001"
	r.AdminToken = "secret"
	text := (&devReport{t: &cli.Terminal{}, options: dev.Options{Bind: "0.0.0.0"}}).readyText(r)
	if !strings.Contains(text, "SYLLECTA_SERVER="+r.Nodes[0].URL+"\n") || !strings.Contains(text, "SYLLECTA_ADMIN_TOKEN=secret\n") {
		t.Errorf("the exports do not work outside a container:\n%s", text)
	}
}
