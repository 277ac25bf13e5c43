package gatewaycmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// maxHeaderFileBytes limits a header file on standard input. It is generous, because the file may have comments.
const maxHeaderFileBytes = 64 << 10

// headerFlags are the flags that set the headers and the timeout of a destination.
type headerFlags struct {
	lines   []string
	file    string
	none    bool
	timeout time.Duration
}

func (m *headerFlags) addTo(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&m.file, "header-file", "",
		"`file` with custom headers such as \"X-Api-Key: abc\", one per line, or - for standard input; replaces all of the destination's "+
			"custom headers")
	flags.StringArrayVar(&m.lines, "header", nil,
		"custom header `line` in the format of --header-file, for values that are not secret; can be repeated")
	flags.BoolVar(&m.none, "no-headers", false, "remove all of the destination's custom headers")
	flags.DurationVar(&m.timeout, "timeout", 0, "maximum `time` for one delivery attempt, up to 5m; 0 uses the default of 15s")
}

// read returns the values of the flags, and nil for those that were not given.
func (m *headerFlags) read(cmd *cobra.Command) (headers map[string]string, timeoutSeconds *int64, err error) {
	const longest = fsm.MaxTimeoutMs * time.Millisecond
	if !isWholeSeconds(m.timeout, 0, longest) {
		return nil, nil, cli.UsageErrorf("--timeout: invalid value %v; it must be a duration in whole seconds up to %v", m.timeout, longest)
	}
	switch given := cmd.Flags().Changed("header") || cmd.Flags().Changed("header-file"); {
	case given && m.none:
		err = cli.UsageErrorf("--no-headers cannot be used with --header or --header-file")
	case given:
		headers, err = m.readHeaders(cmd)
	case m.none:
		headers = map[string]string{}
	}
	seconds := int64(m.timeout / time.Second)
	return headers, cli.IfGiven(cmd, "timeout", &seconds), err
}

func (m *headerFlags) readHeaders(cmd *cobra.Command) (map[string]string, error) {
	headers, err := input.Headers(strings.Join(m.lines, "\n"))
	if err != nil {
		return nil, cli.UsageErrorf("--header: %w", err)
	}
	if !cmd.Flags().Changed("header-file") {
		if len(headers) == 0 {
			return nil, cli.UsageErrorf("--header: it is empty; to remove all headers, use --no-headers")
		}
		return headers, nil
	}
	text, err := m.readFile(cmd)
	if err != nil {
		return nil, err
	}
	inFile, err := input.Headers(string(text))
	if err != nil {
		return nil, cli.UsageErrorf("--header-file: %w", err)
	}
	// Empty input must not remove all headers, because it may come from a failed command in a pipe.
	if len(inFile) == 0 {
		return nil, cli.UsageErrorf("--header-file: it is empty; to remove all headers, use --no-headers")
	}
	for name, value := range inFile {
		if _, twice := headers[name]; twice {
			return nil, cli.UsageErrorf("--header and --header-file set the same header; remove it from one of them")
		}
		headers[name] = value
	}
	return headers, nil
}

func (m *headerFlags) readFile(cmd *cobra.Command) ([]byte, error) {
	if m.file != "-" {
		return cli.ReadPrivate("header", m.file)
	}
	secretFiles, _ := cmd.Flags().GetStringArray("secret-file") // none if the command lacks the flag
	for _, file := range secretFiles {
		if file == "-" {
			return nil, cli.UsageErrorf("--header-file and --secret-file cannot both read standard input")
		}
	}
	text, err := input.Read(cmd.InOrStdin(), maxHeaderFileBytes)
	if err != nil {
		return nil, cli.UsageErrorf("--header-file: standard input: %w", err)
	}
	return text, nil
}

// headerLines returns table rows for a destination's header names and its timeout, each only if it is set.
func headerLines(names []string, timeoutSeconds int64) (lines [][2]string) {
	if len(names) > 0 {
		lines = append(lines, [2]string{"headers", strings.Join(names, ", ")})
	}
	if timeoutSeconds != 0 {
		lines = append(lines, [2]string{"timeout", types.Exactly(timeoutSeconds)})
	}
	return lines
}

// warnOfClearedHeaders warns that the cluster has removed a destination's headers, because its new URL names another server.
func warnOfClearedHeaders(t *cli.Terminal, names []string) {
	if len(names) > 0 {
		fmt.Fprintf(t.Err, "syllecta: warning: the URL points to a different server, so these headers were removed: %s; "+
			"set them again with --header-file\n", cli.Printable(strings.Join(names, ", ")))
	}
}
