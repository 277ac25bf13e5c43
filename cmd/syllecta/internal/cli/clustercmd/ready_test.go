package clustercmd

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

func TestReady(t *testing.T) {
	t.Parallel()
	readyAfter := func(requests int32) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			if atomic.AddInt32(&requests, -1) >= 0 {
				http.Error(w, "[+]running ok\n[-]leader failed: no leader", http.StatusServiceUnavailable)
			}
		}
	}
	ready, late, never := clitest.NewNode(t, readyAfter(0)).URL, clitest.NewNode(t, readyAfter(2)).URL, clitest.NewNode(t, readyAfter(1e9)).URL
	hung := clitest.NewNode(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }).URL
	secure := httptest.NewTLSServer(readyAfter(0))
	defer secure.Close()
	ca := clitest.WriteFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})), 0o644)
	for _, c := range []struct {
		args string
		exit int
		once string
	}{
		{ready, cli.ExitOK, "ready\n"},
		{secure.URL + " --ca-file " + ca, cli.ExitOK, "ready\n"},
		{secure.Listener.Addr().String() + " --ca-file " + ca, cli.ExitOK, "ready\n"},
		{secure.URL, cli.ExitFailure, "--ca-file"},
		{late + " --wait 1m", cli.ExitOK, "waiting: " + late + " is not ready: no leader\n"},
		{ready + "," + never, cli.ExitFailure, "syllecta: " + never + " is not ready: no leader\n"},
		{never + " --wait 50ms", cli.ExitFailure, "gave up after 50ms"},
		{hung + " --wait 50ms", cli.ExitFailure, "gave up after 50ms"},
		{"http://127.0.0.1:1", cli.ExitFailure, "cannot reach 127.0.0.1:1"},
		{ready + ",", cli.ExitUsage, `"" is not allowed`},
		{ready + " --wait -1s", cli.ExitUsage, "--wait: -1s is negative"},
	} {
		out, errText, exit := program.Run(t, nil, strings.Fields("ready --server "+c.args)...)
		if exit != c.exit || strings.Count(out+errText, c.once) != 1 {
			t.Errorf("%s: exit %d\n%s%swant %d and %s", c.args, exit, out, errText, c.exit, c.once)
		}
	}
}
