package main

import (
	"go/ast"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// TestAdvisedCommandsNameTheTenant reads all messages of the product. An advised command that omits the tenant acts on the
// tenant of SYLLECTA_API_KEY, which may be another one.
func TestAdvisedCommandsNameTheTenant(t *testing.T) {
	t.Parallel()
	tenantCommand := tenantCommandPattern()
	check := func(file, text string) {
		if tenantCommand.MatchString(mentions.ReplaceAllString(text, "")) && !strings.Contains(text, "--tenant") {
			t.Errorf("%s advises a command without its tenant; pass the command to WithTenant: %q", file, text)
		}
	}
	inspectTexts(t, func(n ast.Node) bool { return isHelp(n) || addsTenant(n) }, check)

	templates, err := filepath.Glob("../../api/backoffice/templates/*.html")
	if len(templates) == 0 {
		t.Fatalf("found no templates: %v", err)
	}
	for _, file := range templates {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			check(file, line)
		}
	}
}

// mentions matches texts that contain the name of a command, but no command line to copy.
var mentions = regexp.MustCompile(strings.Join([]string{
	`(For|restart|restarting) syllecta listen`,
	`"syllecta listen"`,
	`<code>syllecta listen</code>`,
	`syllecta listen (without --destination|signing secret)`,
	`source create --help`,
}, "|"))

// tenantCommandPattern matches the commands that act on one tenant.
func tenantCommandPattern() *regexp.Regexp {
	// Without --tenant, `backoffice` signs the admin in. `key generate` contacts no cluster.
	needNoTenant := []string{"syllecta backoffice", "syllecta key generate"}
	var patterns []string
	for _, cmd := range commandsFrom(newRoot(&cli.Terminal{Env: func(string) string { return "" }})) {
		path := cmd.CommandPath()
		if cmd.Flag("tenant") == nil || cmd.HasSubCommands() || slices.Contains(needNoTenant, path) {
			continue
		}
		if cmd.Parent().HasParent() {
			path = strings.TrimPrefix(path, "syllecta ") // tables omit the program's name
		}
		patterns = append(patterns, path)
	}
	return regexp.MustCompile(`\b(` + strings.Join(patterns, "|") + `)\b`)
}

// isHelp reports whether n is the help of a command, which is written before any tenant is known.
func isHelp(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		return slices.Contains([]string{"Long", "Example"}, types.ExprString(n.Key))
	case *ast.AssignStmt:
		return types.ExprString(n.Lhs[0]) == "cmd.Long"
	}
	return false
}

// tenantAdder matches the functions that add the tenant to a command.
var tenantAdder = regexp.MustCompile(`([wW]ithTenant|HintAtList|^v\.command)$`)

func addsTenant(n ast.Node) bool {
	call, isCall := n.(*ast.CallExpr)
	return isCall && tenantAdder.MatchString(types.ExprString(call.Fun))
}
