package main

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

const (
	twoTenants     = `{"tenants":[{"slug":"shop"},{"slug":"trial"}]}`
	tenantQuestion = `acts on the tenant "shop"`
	tenantNote     = `note: using the tenant of SYLLECTA_API_KEY, which is "shop"`
)

// installersShell is a shell with the export lines of `cluster up`: it has the admin token, and an API key of the tenant shop.
type installersShell struct {
	tenants    string // the response to the list of tenants; with "", that request is rejected
	typed      string
	redirected string // "stdin", "stdout", "stderr" or ""
	noAdmin    bool   // the shell has only the API key
}

// shellOutcome is what a command line has done in an installersShell.
type shellOutcome struct {
	shown   string   // everything that the command printed, except to a redirected standard error
	changes []string // the requests other than GET and searches
	code    int
}

func (o shellOutcome) asked() bool { return strings.Contains(o.shown, tenantQuestion) }

// screen records what a command prints to a terminal.
type screen struct {
	io.Writer
	fd uintptr
}

func (s screen) Fd() uintptr { return s.fd }

func (s installersShell) run(t *testing.T, line string) shellOutcome {
	t.Helper()
	var mu sync.Mutex
	var changes []string
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !strings.HasSuffix(r.URL.Path, "/event-search") {
			mu.Lock()
			defer mu.Unlock()
			changes = append(changes, r.Method+" "+r.URL.Path)
		}
		switch {
		case r.URL.Path == "/v1/whoami":
			io.WriteString(w, `{"role":"key","tenant":{"slug":"shop"}}`)
		case r.URL.Path == "/v1/admin/tenants" && s.tenants != "":
			io.WriteString(w, s.tenants)
		default:
			w.WriteHeader(http.StatusForbidden)
			io.WriteString(w, clitest.Problem(http.StatusForbidden, "forbidden"))
		}
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": clitest.APIKey}
	if !s.noAdmin {
		env["SYLLECTA_ADMIN_TOKEN"] = clitest.Token
	}

	keyboard, tty := clitest.OpenTerminal(t)
	keyboard.WriteString(s.typed + "\n")
	var shown bytes.Buffer
	onScreen := screen{&shown, tty.Fd()}
	term := &cli.Terminal{In: tty, Out: onScreen, Err: onScreen, Env: func(name string) string { return env[name] }}
	switch s.redirected {
	case "stdin":
		term.In = strings.NewReader("")
	case "stdout":
		term.Out = &shown
	case "stderr":
		term.Err = io.Discard
	}

	code := program.RunAt(term, strings.Fields(line))
	mu.Lock()
	defer mu.Unlock()
	return shellOutcome{shown.String(), changes, code}
}

// TestEveryChangingCommandAsksForTheTenant walks all commands that accept both --tenant and an API key. A new one must either
// ask, or be listed here and change nothing with the key.
func TestEveryChangingCommandAsksForTheTenant(t *testing.T) {
	t.Parallel()
	readOnly := []string{
		"events list", "events search", "events show", "events tail", "key generate", "key list", "link list",
		"record find", "record list", "record scopes", "record show",
		"source destination list", "source destination show", "source list", "source show", "usage",
	}
	// backoffice and link revoke need no tenant, so they use the admin token. listen must be able to start unattended.
	neverAsk := append([]string{"backoffice", "link revoke", "listen"}, readOnly...)
	requiredFlags := map[string]string{
		"listen":                    "--to http://127.0.0.1:3000",
		"source update":             "--raw",
		"source destination add":    "--callback-url https://shop.example",
		"source destination update": "--max-per-second 1",
		"source secret add":         "--secret-file " + clitest.WriteFile(t, "whsec_a", 0o600),
	}

	for _, cmd := range commandsFrom(newRoot(&cli.Terminal{Env: func(string) string { return "" }})) {
		if cmd.HasSubCommands() || cmd.Flag("tenant") == nil || cmd.Flag("api-key-file") == nil {
			continue
		}
		name := strings.TrimPrefix(cmd.CommandPath(), "syllecta ")
		t.Run(name, func(t *testing.T) {
			got := installersShell{tenants: twoTenants, typed: "n"}.run(t, name+sampleArguments(cmd)+" "+requiredFlags[name])

			wantQuestion := !slices.Contains(neverAsk, name)
			if got.asked() != wantQuestion {
				t.Errorf("asked = %t, want %t:\n%s", got.asked(), wantQuestion, got.shown)
			}
			mustChangeNothing := wantQuestion || slices.Contains(readOnly, name)
			if mustChangeNothing && len(got.changes) > 0 {
				t.Errorf("the command sent %q, want no change", got.changes)
			}
			if strings.Contains(got.shown, "note: using") && !strings.Contains(got.shown, tenantNote) {
				t.Errorf("the note does not name the tenant:\n%s", got.shown)
			}
		})
	}
}

// sampleArguments returns a value for each argument in a command's usage line. It looks like a source's id, so that the command
// needs no lookup.
func sampleArguments(cmd *cobra.Command) (args string) {
	for _, word := range strings.Fields(cmd.Use)[1:] {
		if word != "…" && word != "…]" {
			args += " src_1"
		}
	}
	return args
}

func TestWhenACommandAsksForTheTenant(t *testing.T) {
	t.Parallel()
	const remove = "source destination remove src_1 crm"
	const erase = "record erase orders --all"
	keyFile := clitest.WriteFile(t, clitest.APIKey, 0o600)
	for name, c := range map[string]struct {
		shell                  installersShell
		line                   string
		asks, notes, continues bool
	}{
		"agreed":            {installersShell{tenants: twoTenants, typed: "y"}, remove, true, true, true},
		"only Enter":        {installersShell{tenants: twoTenants}, remove, true, true, false},
		"stderr redirected": {installersShell{tenants: twoTenants, redirected: "stderr"}, remove, true, false, false},
		"stdin redirected":  {installersShell{tenants: twoTenants, redirected: "stdin"}, remove, false, true, true},
		"stdout redirected": {installersShell{tenants: twoTenants, redirected: "stdout"}, remove, false, true, true},
		"one tenant":        {installersShell{tenants: `{"tenants":[{"slug":"shop"}]}`}, remove, false, true, true},
		"no list":           {installersShell{}, remove, false, true, true},
		"only an API key":   {installersShell{tenants: twoTenants, noAdmin: true}, remove, false, false, true},
		"--tenant":          {installersShell{tenants: twoTenants}, remove + " --tenant trial", false, false, true},
		"--api-key-file":    {installersShell{tenants: twoTenants}, remove + " --api-key-file " + keyFile, false, false, true},
		"--yes":             {installersShell{tenants: twoTenants}, erase + " --yes", false, true, true},
		"--yes=false":       {installersShell{tenants: twoTenants}, erase + " --yes=false", true, true, false},
		"--dry-run":         {installersShell{tenants: twoTenants}, erase + " --dry-run", false, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.shell.run(t, c.line)

			if got.asked() != c.asks {
				t.Errorf("asked = %t, want %t:\n%s", got.asked(), c.asks, got.shown)
			}
			if notes := strings.Contains(got.shown, tenantNote); notes != c.notes {
				t.Errorf("a note names the tenant: %t, want %t:\n%s", notes, c.notes, got.shown)
			}
			if continues := len(got.changes) > 0; continues != c.continues {
				t.Errorf("the command sent %q, want a request: %t", got.changes, c.continues)
			}
			if !c.continues && got.code != cli.ExitFailure {
				t.Errorf("exit code = %d, want %d", got.code, cli.ExitFailure)
			}
		})
	}
}
