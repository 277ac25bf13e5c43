package main

import (
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/server"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// TestFlagsAcceptPipes passes the CA as a pipe, too. Some commands need a credential or the CA more than once.
func TestFlagsAcceptPipes(t *testing.T) {
	t.Parallel()
	const secret = "piped-0123456789abcdef"
	const create = "source create stripe --tenant shop "
	for name, c := range map[string]struct{ line, wantRequest string }{
		"admin token":    {"tenant list --admin-token-file", "/v1/admin/tenants"},
		"operator token": {"cluster status --operator-token-file", "/v1/admin/cluster"},
		"API key":        {"key list --api-key-file", "/v1/keys"},
		"secret":         {create + "--secret-file", "/sources"},
		"re-signing":     {create + "--resign-secret-file", "/sources"},
		"headers":        {create + "--header-file", "/sources"},
		"source list":    {"source list --api-key-file", "/v1/sources"},
		"listen":         {"listen src_1 --to http://127.0.0.1:3000 --tenant shop --admin-token-file", "/sources/src_1"},
		"doctor":         {"doctor --admin-token-file", "/v1/admin/"},
		"once":           {"once --scope s --key k --api-key-file", "/v1/record"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			var withSecret []string
			node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				if strings.Contains(r.Header.Get("Authorization")+clitest.BodyOf(t, r), secret) {
					withSecret = append(withSecret, r.URL.Path)
				}
				if r.URL.Path != "/readyz" {
					w.WriteHeader(http.StatusForbidden)
					io.WriteString(w, clitest.Problem(http.StatusForbidden, "forbidden"))
				}
			}))
			defer node.Close()
			ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
			content := secret + "\n"
			if name == "headers" {
				content = "X-Api-Key: " + content
			}
			args := append(strings.Fields(c.line), clitest.Pipe(t, content), "--ca-file", clitest.Pipe(t, string(ca)))
			if name == "once" {
				args = append(args, "--", "true")
			}
			servers := node.URL + "," + node.URL + "/"

			out, errText, _ := program.Run(t, map[string]string{"SYLLECTA_SERVER": servers, "SYLLECTA_ADMIN_TOKEN": clitest.Token}, args...)

			mu.Lock()
			defer mu.Unlock()
			if !strings.Contains(fmt.Sprint(withSecret), c.wantRequest) {
				t.Errorf("the secret was sent to %q, want %s; the output is\n%s%s", withSecret, c.wantRequest, out, errText)
			}
		})
	}
}

func TestPublicFilesMayBePipes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program.Run(t, nil, "tls", "init", "--dir", dir, "a=a")
	if _, errText, code := program.Run(t, nil, "tls", "show", clitest.Pipe(t, clitest.ReadFiles(t, dir)["ca.pem"])); code != cli.ExitOK {
		t.Errorf("tls show: exit code %d, want 0: %s", code, errText)
	}

	// The command reads the package before it misses cluster.toml.
	_, errText, _ := program.Run(t, nil, "cluster", "up", "--dir", dir, "--package", clitest.Pipe(t, "!<arch>\ndebian-binary"))
	if want := "cluster.toml does not exist"; !strings.Contains(errText, want) {
		t.Errorf("cluster up: got %q, want %q", errText, want)
	}
}

func TestPipesHaveTheRulesOfFiles(t *testing.T) {
	t.Parallel()
	open := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(open, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Chmod(open, 0o644); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		clitest.Pipe(t, strings.Repeat(" ", secretfile.MaxBytes)+clitest.Token): "is larger than 262144 bytes",
		clitest.Pipe(t, ""): "contains 0 bytes",
		open:                "can be read by others",
		"/dev/null":         "is not a regular file",
	} {
		_, errText, code := program.Run(t, clitest.NewAdminAPI(t, nil).Env(), "tenant", "list", "--admin-token-file", path)
		if code != cli.ExitUsage || !strings.Contains(errText, want) {
			t.Errorf("got exit code %d and %q, want %d and %q", code, errText, cli.ExitUsage, want)
		}
	}
}

// A node reads its tokens again while it runs, so a pipe would not work. The named pipe has no writer, and must not block the node.
func TestNodeRejectsPipes(t *testing.T) {
	t.Parallel()
	named := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(named, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, node := range map[string]*settings.Node{
		"admin token":    {AdminTokenFile: clitest.Pipe(t, clitest.Token)},
		"operator token": {OperatorTokenFile: clitest.Pipe(t, clitest.Token)},
		"named pipe":     {AdminTokenFile: named},
	} {
		err := server.ReadTokens(node, slog.New(slog.DiscardHandler))
		if want := "is not a regular file"; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}
