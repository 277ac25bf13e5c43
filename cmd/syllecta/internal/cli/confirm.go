package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
)

// Question has the texts with which a command asks for confirmation before it makes a permanent change.
type Question struct {
	// Stakes says what the command would do, such as "3 events would be erased". It is the start of the error message if
	// there is no terminal at which to ask.
	Stakes string
	// Prompt is shown at a terminal. It must be printable.
	Prompt string
	// Unchanged is the start of the error message if the user declines, such as "nothing is erased".
	Unchanged string
}

// goOn ends the prompt of Confirm.
const goOn = " Continue? [y/N] "

// Confirm asks whether to go on, and returns an error unless the user agrees.
func (t *Terminal) Confirm(ctx context.Context, q Question) error {
	if !IsTerminal(t.In) {
		return UsageErrorf("%s; there is no terminal for the confirmation prompt, so add --yes to confirm", q.Stakes)
	}
	typed, err := t.Ask(ctx, t.In, q.Prompt+goOn)
	if err != nil {
		return fmt.Errorf("%s: %w", q.Unchanged, err)
	}
	if answer := strings.ToLower(typed); answer != "y" && answer != "yes" {
		return fmt.Errorf("%s: you typed %q", q.Unchanged, typed)
	}
	return nil
}

// ConfirmByName returns an error unless the user types the given name. q.Prompt must ask the user to type it.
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

// NeedTerminal returns a usage error unless the reader `keyboard` is a terminal. The error message begins with the text
// `stakes`.
func NeedTerminal(keyboard io.Reader, stakes string) error {
	if !IsTerminal(keyboard) {
		return UsageErrorf("%s; there is no terminal for the confirmation prompt, so add --yes to confirm", stakes)
	}
	return nil
}

// Ask shows a prompt, and returns the line that the user types, without the spaces around it.
func (t *Terminal) Ask(ctx context.Context, keyboard io.Reader, prompt string) (string, error) {
	fmt.Fprint(t.Err, prompt)
	return readLine(ctx, keyboard)
}

// readLine reads one line, or returns early when ctx ends. In that case its goroutine keeps reading until the process ends,
// because a read cannot be interrupted.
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
