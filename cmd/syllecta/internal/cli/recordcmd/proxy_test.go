package recordcmd

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestProxyRefusesWrongFlags(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer right" {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusUnauthorized)
		}
		io.WriteString(w, `{"code":"invalid_api_key","detail":"unknown API key"}`)
	})
	start := func(key, flags string) (errText string, code int) {
		_, errText, code = program.Run(t, map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": key},
			strings.Fields("proxy --listen 127.0.0.1:0 --scope s --principal-header X-User --upstream "+node.URL+" "+flags)...)
		return errText, code
	}
	for _, flag := range []string{
		"--upstream=", "--upstream=127.0.0.1:3000", "--upstream=http://u:secret@127.0.0.1", "--scope=", "--principal-header=",
		"--principal-header=X-User:secret", "--principal-cookie=sid", "--methods=", "--methods=POST;PUT", "--lease=1ms", "--wait=-1s",
		"--timeout=0s", "--listen=8080", "--metrics-listen=9090", "--release-statuses=429", "--release-statuses=5xx",
		"--release-statuses=503-500", "--release-statuses=500-", "--release-statuses=408-500", "--release-statuses=503 --keep-server-errors",
		"--release-statuses= --at-most-once=false", "--allow-origins=shop.example", "--allow-origins=https://u:secret@shop.example",
	} {
		name, _, _ := strings.Cut(flag, "=")
		errText, code := start("right", flag)
		assert.Equal(t, "exit code with "+flag, code, cli.ExitUsage)
		assert.Contains(t, "stderr with "+flag, errText, name)
		if strings.Contains(errText, "secret") {
			t.Errorf("stderr with %s = %q, want it without the word secret", flag, errText)
		}
	}
	// The wrong API key ends the proxy after its start.
	for _, flags := range []string{"", "--release-statuses=", "--release-statuses=408 --keep-server-errors", "--at-most-once=false"} {
		errText, code := start("wrong", flags)
		if code != cli.ExitNotAuthorised {
			t.Errorf("exit code with %q = %d, want %d; stderr: %s", flags, code, cli.ExitNotAuthorised, errText)
		}
	}
	if errText, code := start("wrong", "--listen=8080"); code != cli.ExitNotAuthorised {
		t.Errorf("exit code with a wrong API key = %d, want %d; stderr: %s", code, cli.ExitNotAuthorised, errText)
	}
}

func TestProxyParsesReleaseStatuses(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"": "[]int{}", "503": "[]int{503}", "408 597-599": "[]int{408, 597, 598, 599}"} {
		if got, err := parseReleaseStatuses(strings.Fields(text)); fmt.Sprintf("%#v", got) != want || err != nil {
			t.Errorf("%q: got %#v (%v), want %s", text, got, err, want)
		}
	}
}

func TestProxyWithoutAListReleasesAfterNoStatus(t *testing.T) {
	t.Parallel()
	var f proxyFlags
	assert.Must(t, f.checkReleaseStatuses())
	assert.Equal(t, "the number of statuses", len(f.ReleaseStatuses), 0)
}
