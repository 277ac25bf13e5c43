package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func TestHelpIsGroupedBySubject(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ command, heading, entry string }{
		{"", "Webhooks", "source"}, {"", "Install and run nodes", "tls"}, {"", "Operate a cluster", "snapshot"},
		{"", "Other commands", "help"}, {"cluster", "Commands", "status"},
		{"server", "Flags", "--config"}, {"server", "Backups", "--s3-region"}, {"server", "Logging", "--log-format"},
		{"recover", "Flags", "--data-dir"},
	} {
		out, _, _ := program.Run(t, nil, strings.Fields(c.command+" --help")...)
		if !regexp.MustCompile(`\n\n` + c.heading + `:\n(.+\n)* +` + c.entry + ` `).MatchString(out) {
			t.Errorf("%q: %s is not under %s", c.command, c.entry, c.heading)
		}
	}
	if out, _, _ := program.Run(t, nil, "--help"); !strings.HasSuffix(out, "\n\n"+exitCodesHelp+"\n") {
		t.Errorf("the exit codes are not last:\n%s", out)
	}
}

func TestCommandsOfOtherLevelsAreSuggested(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"status": "cluster status", "status --watch": "cluster status", "backup": "snapshot save", "restore FILE": "snapshot restore",
		"join": "cluster join", "rewrap": "kek rewrap", "snapshot backup": "save", "doctr": "doctor",
	} {
		if _, errText, code := program.Run(t, nil, strings.Fields(typed)...); code != cli.ExitUsage || !strings.Contains(errText, "did you mean "+want+"?") {
			t.Errorf("%s: exit code %d, %s", typed, code, errText)
		}
	}
}
