package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const commandsIntro = "# All commands\n\n" +
	"This page describes every command and flag of the `syllecta` command line (CLI). To see the same text in a terminal, add `--help` to a command.\n" +
	"If a flag's description includes an environment variable in square brackets, you can set that variable instead of the flag.\n\n" +
	"Most commands connect to a cluster. Specify its address with `--server`, and authenticate with `--admin-token-file` or `--api-key-file`.\n" +
	"See [Common flags](#common-flags), and [how a command chooses among several servers](operating-details.md#commands-with-several-servers).\n" +
	"A file that a command reads only once " +
	"[can be a pipe](operating-details.md#read-a-secret-from-a-password-manager).\n"

func commandsPage(t *testing.T) string {
	t.Helper()
	root := newRoot(&cli.Terminal{Env: func(string) string { return "" }})
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	p := commandWriter{t: t, uses: map[string]int{}, describedAt: map[string]*cobra.Command{}}
	commands := commandsFrom(root)
	var common []string
	for _, cmd := range commands {
		for _, f := range listedFlags(cmd) {
			row := p.flagRow(f)
			if p.uses[row]++; p.uses[row] == commonFlagUses {
				common = append(common, row)
			}
		}
	}
	for _, cmd := range commands {
		p.command(cmd)
	}
	text := strings.ReplaceAll(p.String(), "syllecta:"+version, "syllecta:VERSION") // a new version does not make the page stale
	return commandsIntro + text + "\n## Common flags\n\nThese flags are shared by many commands. Each command above lists the ones that it accepts.\n" +
		flagsHead + strings.Join(common, "")
}

// commonFlagUses is the number of commands from which a flag is described only once, so that a search does not find all of them.
const commonFlagUses = 8

// groupSize is the number of flags that a command must share with an earlier one to link to it instead of repeating them.
const groupSize = 3

var flagsHead = tableHead("Flag", "Description")

type commandWriter struct {
	strings.Builder
	t           *testing.T
	uses        map[string]int            // by the flag's row
	describedAt map[string]*cobra.Command // the first command whose table has the row
}

func (p *commandWriter) command(cmd *cobra.Command) {
	level := "##"
	if cmd.HasParent() && cmd.Parent().HasParent() {
		level = "###"
	}
	fmt.Fprintf(p, "\n%s %s\n\n%s\n", level, cmd.CommandPath(), description(cmp.Or(cmd.Long, cmd.Short+".")))
	if cmd.HasAvailableSubCommands() {
		p.WriteString(tableHead("Command", "Description"))
		for _, sub := range subcommands(cmd) {
			p.WriteString(tableRow(commandLink(sub), sentence(sub.Short)))
		}
	} else {
		fmt.Fprintf(p, "\nUsage: `%s`\n", cmd.UseLine())
	}
	if cmd.HasExample() {
		for block := range strings.SplitSeq(cmd.Example, "\n\n") {
			fmt.Fprintf(p, "\n```sh\n%s\n```\n", indent.ReplaceAllString(block, ""))
		}
	}
	p.flags(cmd)
}

func (p *commandWriter) flags(cmd *cobra.Command) {
	groups := p.sharedGroups(cmd)
	var rows, common, ofNode []string
	for _, f := range listedFlags(cmd) {
		switch row := p.flagRow(f); {
		case settings.IsFlag(f):
			ofNode = append(ofNode, fmt.Sprintf("[`--%s`](settings.md#%[1]s)", f.Name))
		case p.uses[row] >= commonFlagUses:
			common = append(common, "`--"+f.Name+"`")
		case groups[p.describedAt[row]] == nil:
			rows = append(rows, row)
			p.describedAt[row] = cmp.Or(p.describedAt[row], cmd)
		}
	}
	if rows != nil {
		p.WriteString(flagsHead + strings.Join(rows, ""))
	}
	for _, earlier := range commandsFrom(cmd.Root()) {
		if names := groups[earlier]; names != nil {
			fmt.Fprintf(p, "\nFlags shared with [`%s`](#%s): %s.\n", earlier.CommandPath(), commandAnchor(earlier), strings.Join(names, ", "))
		}
	}
	if common != nil {
		fmt.Fprintf(p, "\n[Common flags](#common-flags): %s.\n", strings.Join(common, ", "))
	}
	if ofNode != nil {
		fmt.Fprintf(p, "\nNode settings:\n%s.\n", strings.Join(ofNode, ",\n"))
	}
}

// sharedGroups returns the names of cmd's flags by the earlier command that describes them.
func (p *commandWriter) sharedGroups(cmd *cobra.Command) map[*cobra.Command][]string {
	groups := map[*cobra.Command][]string{}
	for _, f := range listedFlags(cmd) {
		if earlier := p.describedAt[p.flagRow(f)]; earlier != nil {
			groups[earlier] = append(groups[earlier], "`--"+f.Name+"`")
		}
	}
	maps.DeleteFunc(groups, func(_ *cobra.Command, names []string) bool { return len(names) < groupSize })
	return groups
}

func (p *commandWriter) flagRow(f *pflag.Flag) string {
	value, usage := pflag.UnquoteUsage(f)
	if usage == "" {
		p.t.Fatalf("--%s has no description", f.Name)
	}
	name := "`" + strings.TrimSpace("--"+f.Name+" "+value) + "`"
	if f.Shorthand != "" {
		name = "`-" + f.Shorthand + "`, " + name
	}
	usage = markdown(strings.Join(strings.Fields(usage), " ")) // no capital letter, because many begin with a literal value
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		usage += " (default `" + strings.Trim(f.DefValue, "[]") + "`)"
	}
	return tableRow(name, usage)
}

var (
	indent        = regexp.MustCompile(`(?m)^(  |\t)`)
	indentedLines = regexp.MustCompile(`(?m)^[ \t].*(\n+[ \t].*)*`)
	heading       = regexp.MustCompile(`(?m)^#+ `) // cobra's help for completion has some
)

// description converts a command's long help, in which indented lines are tables or examples.
func description(text string) string {
	var parts []string
	blocks := indentedLines.FindAllString(text, -1)
	for i, prose := range indentedLines.Split(text, -1) {
		parts = append(parts, markdown(heading.ReplaceAllString(strings.TrimSpace(prose), "")))
		if i < len(blocks) {
			parts = append(parts, "```text\n"+indent.ReplaceAllString(blocks[i], "")+"\n```")
		}
	}
	return strings.TrimSpace(strings.Join(parts, "\n\n"))
}

func commandLink(cmd *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", cmd.Name(), commandAnchor(cmd))
}

func commandAnchor(cmd *cobra.Command) string {
	return strings.ReplaceAll(cmd.CommandPath(), " ", "-")
}

func subcommands(cmd *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(cmd.Commands()), func(sub *cobra.Command) bool { return !sub.IsAvailableCommand() })
}

// commandsFrom returns a command and all commands below it.
func commandsFrom(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range subcommands(cmd) {
		all = append(all, commandsFrom(sub)...)
	}
	return all
}

// listedFlags returns the flags in a command's section. A group such as "source" has none, because its subcommands list them.
func listedFlags(cmd *cobra.Command) []*pflag.Flag {
	if cmd.HasSubCommands() && cmd.HasParent() {
		return nil
	}
	return slices.Concat(visibleFlags(cmd.LocalFlags()), visibleFlags(cmd.InheritedFlags()))
}

func visibleFlags(set *pflag.FlagSet) (flags []*pflag.Flag) {
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}
