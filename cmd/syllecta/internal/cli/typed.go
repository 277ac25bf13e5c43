package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/internal/input"
)

// takeAsTyped lets the flags and arguments of a command take all spellings of their kind of value. The kind is that of the help:
// a flag's type or `unit`, an argument's word. All others stay exact bytes, such as the scope and key of a record.
func takeAsTyped(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if _, done := f.Value.(spellingReader); done {
				return
			}
			if unit := unitOf(f); unit != "" {
				f.Value = typedValue{f.Value, unit, f.Annotations[choicesKey]}
				if f.DefValue == "0s" || f.DefValue == "[]" {
					f.DefValue = "" // pflag leaves these out of the help only for its own types
				}
			}
		})
	}
	if run, words := cmd.RunE, strings.Fields(cmd.Use)[1:]; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
			for i, word := range words[:min(len(words), len(args))] {
				if unit, known := argumentUnits[strings.Trim(word, "[].")]; known {
					if args[i], err = input.Plain(unit, args[i]); err != nil {
						return UsageErrorf("%s: %w", word, err)
					}
				}
			}
			return run(cmd, args)
		}
	}
}

var argumentUnits = map[string]string{
	"FILE": "file", "DIR": "directory",
	"SLUG": "word", "NAME": "word", "NODE": "word", "SOURCE": "word", "EVENT": "word", "KEYID": "word", "SECRETID": "word", "LINKID": "word",
}

// unitOf returns the unit for input.Plain, or "" for a flag whose value stays as it is.
func unitOf(f *pflag.Flag) string {
	unit, _ := pflag.UnquoteUsage(f)
	switch kind := f.Value.Type(); kind {
	case "bool", "duration":
		return kind
	case "int", "int64", "uint64", "float64":
		for _, counted := range []string{"bytes", "seconds", "days"} {
			if unit == counted || strings.HasSuffix(f.Name, counted) {
				return counted
			}
		}
		return "number"
	}
	switch {
	case slices.Contains([]string{"file", "directory", "url", "slug", "cursor", "hash", "object"}, unit):
		return unit
	case f.Annotations[choicesKey] != nil, slices.Contains([]string{"plan", "source", "destination", "cluster-name", "bind"}, f.Name):
		return "word"
	}
	return ""
}

// spellingReader is the value of a flag that takes all spellings already, as the settings of a node do.
type spellingReader interface{ ReadsAllSpellings() }

// typedValue gives a value of pflag the plain spelling of what was typed.
type typedValue struct {
	pflag.Value
	unit    string
	choices []string
}

func (typedValue) ReadsAllSpellings() {}

func (v typedValue) Set(text string) error {
	if !strings.HasPrefix(v.Type(), "string") && v.Value.Set(text) == nil {
		return nil // pflag has spellings of its own, such as 0x10
	}
	if v.Type() == "stringSlice" { // its quotes are those of CSV, which pflag reads
		parts := strings.Split(input.Trim(text), ",")
		for i, part := range parts {
			parts[i], _ = input.Choice(part, v.choices...)
		}
		return v.Value.Set(strings.Join(parts, ","))
	}
	plain, err := input.Plain(v.unit, text)
	if err != nil {
		return err
	}
	plain, _ = input.Choice(plain, v.choices...)
	return v.Value.Set(cmp.Or(plain, text)) // a blank is not the empty value, which removes a destination
}

const choicesKey = "choices"

// OfferChoices completes a flag with the words that it takes, and lets it take them in any case.
func OfferChoices(cmd *cobra.Command, flag string, choices []string) {
	CompleteFlag(cmd, flag, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.Flags().SetAnnotation(flag, choicesKey, choices) // it fails only for a flag that does not exist
}
