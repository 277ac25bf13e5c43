package tenantcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/apply"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/input"
)

func newApply(t *cli.Terminal) *cobra.Command {
	f := cli.NewAdminFlags(t)
	o := apply.Options{Waiting: func(why error) {
		fmt.Fprint(t.Err, cli.ErrorLine(fmt.Errorf("waiting: %w", why)))
	}}
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Apply a file of plans, tenants, API keys and sources",
		Long: `Create or update plans, tenants, API keys, sources and destinations to match a TOML file. Specify
"-" as FILE to read from standard input. For example:

  [[tenants]]
  slug = "shop"

  [[tenants.keys]]
  name = "checkout"
  secret = { env = "SHOP_API_KEY" }   # or { file = "shop.key" }; see "syllecta key generate"

The fields are the same as in the API. Run "syllecta manual tasks/tenants-as-code.md" for the full list.

Applying the same file again makes no changes. The command never deletes or revokes anything. For
the plans and tenants in the file, it lists whatever exists only on the cluster, such as an API key
that someone created by hand.

If the file contains errors, the command reports their line numbers, makes no changes, and exits
with 2.`,
		Example: `  syllecta apply setup.toml --dry-run

  # If the dry run shows what you expect:
  syllecta apply setup.toml`,
		Args: cobra.ExactArgs(1),
	}
	f.AddTo(cmd)
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "show the differences without making changes")
	cmd.Flags().DurationVar(&o.Wait, "wait", time.Minute, "maximum `time` to wait for a cluster that is starting or has no leader")
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		if o.Wait < 0 {
			return cli.UsageErrorf("--wait: invalid value %s; it must be a duration such as 30s", o.Wait)
		}
		file, err := readSetup(t, args[0])
		if err != nil {
			return err
		}
		c, err := f.AdminClient()
		if err != nil {
			// Errors in the file can be found without a cluster, so report them first.
			if faults := file.Faults(); faults != nil {
				return printFaults(t, args[0], faults)
			}
			return err
		}

		results, err := file.Apply(cmd.Context(), c, o)
		if faults, ok := errors.AsType[apply.Faults](err); ok {
			return printFaults(t, args[0], faults)
		}
		if err != nil && len(results) == 0 {
			return f.WithHint(err)
		}
		done := applied{DryRun: o.DryRun, Results: results}
		printErr := t.Print(done, func() error { return t.PrintText(done.text(err == nil)) })
		return errors.Join(err, printErr)
	})
	return cmd
}

func readSetup(t *cli.Terminal, name string) (*apply.File, error) {
	from := t.In
	secrets := apply.Secrets{Env: t.Env}
	if name != "-" {
		path, err := input.Path(name)
		if err != nil {
			return nil, cli.UsageErrorf("%w", err)
		}
		file, err := os.Open(path)
		if err != nil {
			return nil, cli.UsageErrorf("%w", err)
		}
		defer file.Close()
		from = file
		secrets.Dir = filepath.Dir(path)
	}
	text, err := input.Read(from, apply.MaxFileBytes)
	if err != nil {
		return nil, cli.UsageErrorf("%s: %w", name, err)
	}
	return apply.Parse(text, secrets), nil
}

// printFaults prints the errors that were found in the file. Each has the form "file:line: text", as with compilers, so that
// an editor can jump to its line.
func printFaults(t *cli.Terminal, name string, faults apply.Faults) error {
	if name == "-" {
		name = "stdin"
	}
	for _, f := range faults {
		fmt.Fprintln(t.Err, cli.Printable(fmt.Sprintf("%s:%d: %s", name, f.Line, f.Text)))
	}
	return cli.UsageErrorf("the file has %s; nothing was changed", cli.Count(len(faults), "error"))
}

// applied is the output of apply.
type applied struct {
	DryRun  bool           `json:"dryRun"`
	Results []apply.Result `json:"results"`
}

// text lists each object that differs from the file, has a note, or contains something that the file does not name. If the
// parameter `complete` is true, the command has run to its end, and a summary follows.
func (a *applied) text(complete bool) string {
	var b strings.Builder
	line := func(format string, args ...any) { b.WriteString(cli.Printable(fmt.Sprintf(format, args...)) + "\n") }
	counts := make(map[string]int)
	extras := 0
	for _, r := range a.Results {
		counts[r.Action]++
		if r.Action == "none" && len(r.Notes)+len(r.Extras) == 0 {
			continue
		}
		line("%s %s %s", strings.Replace(r.Action, "none", "keep", 1), r.Kind, r.Name)
		for _, c := range r.Changes {
			switch {
			case c.Before == "" && c.After == "":
				line("  %s: new value, not shown", c.Field)
			case r.Action == "create":
				line("  %s: %s", c.Field, c.After)
			default:
				line("  %s: %s -> %s", c.Field, cmp.Or(c.Before, "none"), cmp.Or(c.After, "none"))
			}
		}
		for _, e := range r.Extras {
			line("  not in the file: %s %s", e.Kind, strings.TrimSpace(e.Name+" "+e.ID))
			extras++
		}
		for _, note := range r.Notes {
			line("  note: %s", note)
		}
	}
	switch {
	case !complete:
	case counts["none"] == len(a.Results) && extras > 0:
		line("The cluster matches the file, except for %s not in the file; nothing was changed.", cli.Count(extras, "item"))
	case counts["none"] == len(a.Results):
		line("The cluster matches the file; nothing was changed.")
	case a.DryRun:
		line("%d to create, %d to update, %d unchanged. This was a dry run; nothing was changed.",
			counts["create"], counts["update"], counts["none"])
	default:
		line("%d created, %d updated, %d unchanged.", counts["create"], counts["update"], counts["none"])
	}
	return b.String()
}
