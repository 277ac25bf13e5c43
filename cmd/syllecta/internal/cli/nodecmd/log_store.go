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
		Short: "Convert the log of a stopped node",
		Long: "Convert the log of a stopped node from one kind into another: see --log-store of syllecta server.\n\n" +
			"Members of a cluster may keep their logs in different ways.",
		Example: `  syllecta log-store convert --data-dir /var/lib/syllecta --to wal
  syllecta log-store convert --data-dir /var/lib/syllecta --to boltdb`,
	}
	cmd.AddCommand(newLogStoreConvert(t))
	return cmd
}

const convertHelp = `Convert the log in the data directory of a stopped node: to wal, or back to boltdb.

Run it as the node's user or root. The new log is built beside the old one, so it needs as much space again. It is read
back and compared before it replaces the old one. After a crash the directory has one of the two, whole, and running
this again finishes the work.

With --dry-run the log is read to its end and verified, and nothing is changed.`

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
		Short: "Convert the log of a stopped node",
		Long:  convertHelp,
		Example: `  syllecta log-store convert --data-dir /var/lib/syllecta --to wal --dry-run
  syllecta log-store convert --data-dir /var/lib/syllecta --to wal`,
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&f.dir, "data-dir", "", "data `directory` of a stopped node (required)")
	flags.StringVar(&f.to, "to", "", "`kind` of the new log: "+strings.Join(convertKinds, " or ")+" (required)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only read and verify the log")
	t.AddJSON(flags)
	_ = cmd.MarkFlagDirname("data-dir") // fails only for a flag that does not exist
	cli.OfferChoices(cmd, "to", convertKinds)
	cmd.RunE = cli.Verb(func(*cobra.Command, []string) error { return f.run() })
	return cmd
}

func (f *convertFlags) run() error {
	if f.dir == "" {
		return cli.UsageErrorf("--data-dir is required: the data directory of a stopped node")
	}
	if !slices.Contains(convertKinds, f.to) {
		return cli.UsageErrorf("--to %q: want %s", f.to, strings.Join(convertKinds, " or "))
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
		return fmt.Sprintf("The log is of the kind %s already: %s.\n", c.To, holds)
	case c.Done:
		return fmt.Sprintf("The log is converted from %s to %s: %s.\n", c.From, c.To, holds)
	default:
		return fmt.Sprintf("The log is whole and can be converted from %s to %s: %s.\nNothing was changed. Run it again "+
			"without --dry-run to convert it.\n", c.From, c.To, holds)
	}
}
