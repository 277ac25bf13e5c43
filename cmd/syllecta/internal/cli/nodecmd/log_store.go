package nodecmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

func newLogStore(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "log-store",
		Short: "Manage the Raft log store of a stopped node",
		Long: `Convert the Raft log of a stopped node from one log store to another. See the --log-store setting of
"syllecta server".

The members of a cluster can use different log stores.`,
		Example: `  syllecta log-store convert --data-dir /var/lib/syllecta --to wal
  syllecta log-store convert --data-dir /var/lib/syllecta --to boltdb`,
	}
	cmd.AddCommand(newLogStoreConvert(t))
	return cmd
}

const convertHelp = `Convert the Raft log in a stopped node's data directory to the wal store, or back to boltdb. Run
this command as the node's user or as root.

The new log is written next to the old one, so you need free disk space equal to the size of the
log. The command reads the new log back and compares it before it replaces the old one. After a
crash, the directory contains either the complete old log or the complete new one. Run the command
again to finish the conversion.

With --dry-run, the command reads and verifies the entire log without making changes.`

// convertFlags are the flags of the verb that converts a log.
type convertFlags struct {
	t       *cli.Terminal
	dir, to string
	dryRun  bool
}

// convertKinds are the kinds that a log can be converted to.
var convertKinds = []string{cluster.LogStoreWAL, cluster.LogStoreBolt}

func newLogStoreConvert(t *cli.Terminal) *cobra.Command {
	f := &convertFlags{t: t}
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Convert a stopped node's Raft log to another log store",
		Long:  convertHelp,
		Example: `  syllecta log-store convert --data-dir /var/lib/syllecta --to wal --dry-run

  # If the log is intact:
  syllecta log-store convert --data-dir /var/lib/syllecta --to wal`,
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&f.dir, "data-dir", "", "data `directory` of a stopped node (required)")
	flags.StringVar(&f.to, "to", "", "`kind` of log store to convert to: "+strings.Join(convertKinds, " or ")+" (required)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "read and verify the log without making changes")
	t.AddJSON(flags)
	_ = cmd.MarkFlagDirname("data-dir") // fails only for a flag that does not exist
	cli.OfferChoices(cmd, "to", convertKinds)
	cmd.RunE = cli.Verb(func(*cobra.Command, []string) error { return f.run() })
	return cmd
}

func (f *convertFlags) run() error {
	if f.dir == "" {
		return cli.UsageErrorf("--data-dir is required; specify the data directory of a stopped node")
	}
	if !slices.Contains(convertKinds, f.to) {
		return cli.UsageErrorf("--to: unknown log store %q; use %s", f.to, strings.Join(convertKinds, " or "))
	}
	log, err := f.t.NewLogger("warn", "text")
	if err != nil {
		return err
	}
	defer f.t.WatchOwners(f.dir)()
	m := f.t.StartTransfer("converted and verified", 0, "")
	c, err := cluster.ConvertLogStore(f.dir, f.to, cluster.ConvertOptions{
		DryRun: f.dryRun, Progress: m.Add, Logger: log,
	})
	m.Finish()
	if err != nil {
		return withOwnerHint(err, f.dir)
	}
	return f.t.Print(conversionReport(c), func() error { return f.t.PrintText(conversionText(c)) })
}

// conversionReport is the output of `log-store convert --json`.
type conversionReport struct {
	From       string `json:"from"`
	To         string `json:"to"`
	FirstIndex uint64 `json:"firstIndex"`
	LastIndex  uint64 `json:"lastIndex"`
	Entries    uint64 `json:"entries"`
	Bytes      int64  `json:"bytes"`
	Done       bool   `json:"done"`
}

func conversionText(c cluster.Conversion) string {
	holds := fmt.Sprintf("%d entries with %s of data, from index %d to %d",
		c.Entries, words.Size(c.Bytes), c.FirstIndex, c.LastIndex)
	switch {
	case c.Done && c.From == c.To:
		return fmt.Sprintf("The log store is already %s: %s.\n", c.To, holds)
	case c.Done:
		return fmt.Sprintf("Converted the log from %s to %s: %s.\n", c.From, c.To, holds)
	default:
		return fmt.Sprintf("The log is intact and can be converted from %s to %s: %s.\nNothing was changed. Run it again "+
			"without --dry-run to convert it.\n", c.From, c.To, holds)
	}
}
