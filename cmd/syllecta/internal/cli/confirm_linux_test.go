package cli_test

import (
	"context"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

func TestReadLineEndsWithItsContext(t *testing.T) {
	t.Parallel()
	keyboard, tty := clitest.OpenTerminal(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := cli.ReadLine(ctx, tty); err != context.Canceled {
		t.Errorf("got %v", err)
	}
	if _, err := keyboard.WriteString("\n"); err != nil { // ends the reading that was given up
		t.Error(err)
	}
}

func TestOnlyYesConfirms(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"y\n": "", " YES \n": "", "\n": `nothing was erased: you typed ""`, "yep\n": `nothing was erased: you typed "yep"`, "\x04": "nothing was erased: EOF",
	} {
		keyboard, tty := clitest.OpenTerminal(t)
		if _, err := keyboard.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		var shown strings.Builder
		term, got := &cli.Terminal{In: tty, Err: &shown}, ""
		if err := term.Confirm(t.Context(), cli.Question{Prompt: "It is erased.", Unchanged: "nothing was erased"}); err != nil {
			got = err.Error()
		}
		if got != want || shown.String() != "It is erased. Continue? [y/N] " {
			t.Errorf("%q: got %q after the prompt %q, want %q", typed, got, &shown, want)
		}
	}
}
