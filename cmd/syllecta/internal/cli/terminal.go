package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/lmittmann/tint"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/syllecta/syllecta/internal/input"
)

// Terminal holds the input and output of a verb, which is a subcommand of syllecta.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Env      func(string) string
	Color    bool // whether to colour Out
	ErrColor bool // whether to colour Err
	JSON     bool // whether to write JSON to Out

	// LocalNode finds the node of this machine. It may be nil.
	LocalNode func() (LocalNode, error)

	Keyboard  string // the device from which to read a confirmation while In is redirected, or ""
	tokenFrom string // where the admin or operator token was read from, or ""
	ignored   ignoredNames

	// UsesAPIKey is set by a command that sends an API key, so that a rejection is not blamed on the admin token.
	UsesAPIKey bool
}

// PrintJSON writes v as one line.
func (t *Terminal) PrintJSON(v any) error {
	enc := json.NewEncoder(t.Out)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("writing the output: %w", err)
	}
	return nil
}

// AddJSON adds the flag --json to a verb that uses Print.
func (t *Terminal) AddJSON(flags *pflag.FlagSet) {
	flags.BoolVar(&t.JSON, "json", false, "print the output as JSON")
}

// Print prints v as JSON if the flag --json was given. Otherwise it calls the function `text`.
func (t *Terminal) Print(v any, text func() error) error {
	if t.JSON {
		return t.PrintJSON(v)
	}
	return text()
}

// PrintText prints a text as it is.
func (t *Terminal) PrintText(text string) error {
	_, err := fmt.Fprint(t.Out, text)
	return err
}

// Paint colours s, if Out has colour.
func (t *Terminal) Paint(c text.Color, s string) string {
	if !t.Color {
		return s
	}
	return c.Sprint(s)
}

// Say prints one line about what the command has done.
func (t *Terminal) Say(format string, args ...any) error {
	_, err := fmt.Fprintln(t.Out, Printable(fmt.Sprintf(format, args...)))
	return err
}

// Note shows a remark on standard error, unless the text is empty.
func (t *Terminal) Note(text string) {
	if text != "" {
		fmt.Fprintln(t.Err, "note:", Printable(text))
	}
}

// Announce says what a command has done, and what the user should do next. It prints nothing if Out is redirected, so a
// script gets only the result, even if it captures both streams.
func (t *Terminal) Announce(format string, args ...any) {
	if IsTerminal(t.Out) {
		fmt.Fprintln(t.Err, Printable(fmt.Sprintf(format, args...)))
	}
}

// NewLogger returns the process's logger. level and format take the values of the settings log-level and log-format.
func (t *Terminal) NewLogger(level, format string) (*slog.Logger, error) {
	return t.newLoggerTo(t.Err, level, format)
}

// NewServiceLogger is like NewLogger, for a command that must keep serving while its log is blocked. It replaces Err with
// a queue, so that other output stays in order with the log. [Execute] flushes the queue, and any other way to exit must
// call [FlushLog].
func (t *Terminal) NewServiceLogger(level, format string) (*slog.Logger, error) {
	queue := &logQueue{out: t.Err}
	log, err := t.newLoggerTo(queue, level, format)
	if err != nil {
		return nil, err
	}
	queue.reportDropped = func(lines int) { log.Warn("dropped log lines while the log was blocked", "lines", lines) }
	t.Err = queue
	return slog.New(queuedHandler{log.Handler(), queue}), nil
}

// newLoggerTo returns a logger whose lines reach Err through w.
func (t *Terminal) newLoggerTo(w io.Writer, level, format string) (*slog.Logger, error) {
	var least slog.Level
	if err := least.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("log level: %w", err)
	}
	if format == "auto" && IsTerminal(t.Err) {
		format = "text"
	}
	if format == "text" {
		return slog.New(tint.NewTextHandler(w, &tint.Options{
			Level: least, TimeFormat: time.TimeOnly + ".000", NoColor: !t.ErrColor,
		})), nil
	}
	return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: least})), nil
}

// IsTerminal reports whether w is a file that is a terminal.
func IsTerminal(w any) bool {
	f, ok := w.(interface{ Fd() uintptr })
	return ok && term.IsTerminal(int(f.Fd()))
}

// Variable returns an environment variable without the spaces, line end or quotes that an env file can leave around it.
func (t *Terminal) Variable(name string) string { return input.Value(t.Env(name)) }
