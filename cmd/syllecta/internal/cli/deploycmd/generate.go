package deploycmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newGenerate(t *cli.Terminal, r Release) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "generate",
		Short: "Generate deployment files, monitoring configuration and man pages",
		Example: `  syllecta generate systemd > /etc/systemd/system/syllecta.service
  syllecta generate man /usr/local/share/man/man1`,
	}
	cmd.AddCommand(newGenerateMan(t, r), newGenerateSystemd(t, r), newGenerateCompose(t, r), newGenerateKubernetes(t, r),
		newGeneratePrometheusRules(t, r), newGenerateGrafana(t, r))
	return cmd
}

func newGenerateSystemd(t *cli.Terminal, r Release) *cobra.Command {
	return &cobra.Command{
		Use:   "systemd",
		Short: "Print the systemd unit",
		Long: `Print the systemd unit that the Debian package uses. The unit runs /usr/bin/syllecta as the syllecta
user, with its configuration in /etc/syllecta and its data in /var/lib/syllecta.`,
		Example: `  syllecta generate systemd > /etc/systemd/system/syllecta.service`,
		RunE: cli.Verb(func(*cobra.Command, []string) error {
			_, err := fmt.Fprint(t.Out, r.Unit)
			return err
		}),
	}
}

const (
	manSection    = "1" // the section for user commands
	worldReadable = 0o644
)

func newGenerateMan(t *cli.Terminal, r Release) *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write a man page for each command to a directory",
		Long: `Write a man page for each command to a directory.

The output is reproducible: the pages are dated with SOURCE_DATE_EPOCH if it is set, and otherwise
with the date of the commit that the binary was built from.`,
		Example: `  syllecta generate man /usr/local/share/man/man1`,
		Args:    cobra.ExactArgs(1),
		RunE: cli.Verb(func(_ *cobra.Command, args []string) error {
			date, err := sourceDate(t.Env("SOURCE_DATE_EPOCH"))
			if err != nil {
				return err
			}
			return writeManual(t, r, args[0], date)
		}),
	}
}

// sourceDate returns the date of the source code, in UTC. The parameter `seconds` gives that date as a Unix time. If it is
// empty, sourceDate returns the date of the commit from which the binary was built. If that is unknown too, it returns the
// Unix epoch.
func sourceDate(seconds string) (time.Time, error) {
	if seconds != "" {
		s, err := strconv.ParseInt(seconds, 10, 64)
		if err != nil || s < 0 {
			return time.Time{}, cli.UsageErrorf("SOURCE_DATE_EPOCH: invalid value %q; use a Unix timestamp in seconds",
				cli.Shorten(seconds))
		}
		return time.Unix(s, 0).UTC(), nil
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if at, err := time.Parse(time.RFC3339, s.Value); s.Key == "vcs.time" && err == nil {
				return at.UTC(), nil
			}
		}
	}
	return time.Unix(0, 0).UTC(), nil
}

// writeManual writes a manual page for each command. It makes the pages readable by everybody, unlike all other files that
// this process writes.
func writeManual(t *cli.Terminal, r Release, dir string, date time.Time) error {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("the directory %q does not exist; create it first", dir)
	}
	root := r.NewRoot(t)
	root.InitDefaultCompletionCmd()
	root.DisableAutoGenTag = true
	forManual(root)
	header := doc.GenManHeader{Section: manSection, Date: &date, Source: "syllecta " + r.Version, Manual: "Syllecta"}
	if err := doc.GenManTree(root, &header, dir); err != nil {
		return fmt.Errorf("writing the manual pages: %w", err)
	}
	pages, err := filepath.Glob(filepath.Join(dir, root.Name()+"*."+manSection))
	for _, page := range pages {
		err = errors.Join(err, os.Chmod(page, worldReadable))
	}
	return err
}

// forManual indents the tables and examples in the descriptions of a command and its subcommands. The manual pages then show
// them as literal blocks, which keep their line breaks.
func forManual(cmd *cobra.Command) {
	lines := strings.Split(cmd.Long, "\n")
	literal := true // a literal block in the first line needs no empty line before it
	for i, line := range lines {
		wasLiteral := literal
		literal = strings.HasPrefix(line, " ")
		if literal {
			lines[i] = "    " + line
			if !wasLiteral {
				lines[i] = "\n" + lines[i]
			}
		}
	}
	cmd.Long = strings.Join(lines, "\n")
	for _, sub := range cmd.Commands() {
		forManual(sub)
	}
}
