package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
)

// Question asks the user before a command changes something for good.
type Question struct {
	// Stakes begins the error for a run without a terminal, such as "3 events would be erased".
	Stakes string
	// Prompt is shown at a terminal. It must be printable.
	Prompt string
	// Unchanged begins the error after the user has declined, such as "nothing is erased".
	Unchanged string
}

// Confirm asks whether to go on, and returns an error unless the user agrees.
func (t *Terminal) Confirm(ctx context.Context, q Question) error {
	if !IsTerminal(t.In) {
		return UsageErrorf("%s, and nobody is here to confirm it; add --yes", q.Stakes)
	}
	typed, err := t.Ask(ctx, t.In, q.Prompt+" Go on? [y/N] ")
	if err != nil {
		return fmt.Errorf("%s: %w", q.Unchanged, err)
	}
	if answer := strings.ToLower(typed); answer != "y" && answer != "yes" {
		return fmt.Errorf("%s: %q was typed", q.Unchanged, typed)
	}
	return nil
}

// ConfirmByName returns an error unless the user types name. The prompt must ask for that.
func (t *Terminal) ConfirmByName(ctx context.Context, name string, q Question) error {
	if err := NeedTerminal(t.In, q.Stakes); err != nil {
		return err
	}
	typed, err := t.Ask(ctx, t.In, q.Prompt)
	if err != nil {
		return fmt.Errorf("%s: %w", q.Unchanged, err)
	}
	if typed != name {
		return fmt.Errorf("%s: you typed %q", q.Unchanged, typed)
	}
	return nil
}

// NeedTerminal returns a usage error that begins with stakes, unless a user can type at keyboard.
func NeedTerminal(keyboard io.Reader, stakes string) error {
	if !IsTerminal(keyboard) {
		return UsageErrorf("%s: without a terminal to confirm it, add --yes", stakes)
	}
	return nil
}

// Ask shows a prompt, and returns the line that the user types, without the spaces around it.
func (t *Terminal) Ask(ctx context.Context, keyboard io.Reader, prompt string) (string, error) {
	fmt.Fprint(t.Err, prompt)
	return readLine(ctx, keyboard)
}

// readLine reads one line, or returns when ctx ends. Its goroutine then keeps reading until the process ends, because nothing
// else can interrupt it.
func readLine(ctx context.Context, in io.Reader) (string, error) {
	type reading struct {
		line string
		err  error
	}
	done := make(chan reading, 1)
	go func() {
		line, err := bufio.NewReader(in).ReadString('\n')
		done <- reading{strings.TrimSpace(line), err}
	}()
	select {
	case r := <-done:
		return r.line, r.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
