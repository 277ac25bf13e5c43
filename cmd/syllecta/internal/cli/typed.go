package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/internal/input"
)

// acceptAllSpellings lets the flags and arguments of a command accept every spelling of a value, such as "1 kB" for 1000 or
// "Yes" for true.
//
// The spellings depend on the value's unit, which is taken from the help text. For a flag, the unit follows from the flag's
// type, or from the word in backquotes in its usage. For an argument, it follows from the argument's name in the usage line.
// Values without a known unit, such as the scope and key of a record, stay unchanged.
func acceptAllSpellings(cmd *cobra.Command) {
	cmd.Flags().VisitAll(wrapFlagValue)
	cmd.PersistentFlags().VisitAll(wrapFlagValue)

	run := cmd.RunE
	usageWords := strings.Fields(cmd.Use)[1:]
	if run == nil {
		return
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := normaliseArguments(usageWords, args); err != nil {
			return err
		}
		return run(cmd, args)
	}
}

// wrapFlagValue makes a flag with a known unit accept every spelling, unless it does so already.
func wrapFlagValue(f *pflag.Flag) {
	if _, done := f.Value.(spellingReader); done {
		return
	}
	unit := unitOf(f)
	if unit == "" {
		return
	}
	f.Value = typedValue{Value: f.Value, unit: unit, choices: f.Annotations[choicesKey]}
	if f.DefValue == "0s" || f.DefValue == "[]" {
		// pflag leaves these empty defaults out of the help only for its own value types. It would print them for the
		// wrapper.
		f.DefValue = ""
	}
}

// normaliseArguments replaces each argument that has a known unit with its plain spelling. usageWords are the names of
// the arguments in the usage line, such as FILE.
func normaliseArguments(usageWords, args []string) (err error) {
	for i := range min(len(usageWords), len(args)) {
		word := usageWords[i]
		unit, known := argumentUnits[strings.Trim(word, "[].")]
		if !known {
			continue
		}
		if args[i], err = input.Plain(unit, args[i]); err != nil {
			return UsageErrorf("%s: %w", word, err)
		}
	}
	return nil
}

// argumentUnits maps the name of an argument in a usage line to its unit for input.Plain.
var argumentUnits = map[string]string{
	"FILE": "file", "DIR": "directory",
	"SLUG": "word", "NAME": "word", "NODE": "word", "SOURCE": "word", "EVENT": "word",
	"KEYID": "word", "SECRETID": "word", "LINKID": "word",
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
	case f.Annotations[choicesKey] != nil,
		slices.Contains([]string{"plan", "source", "destination", "cluster-name", "bind"}, f.Name):
		return "word"
	}
	return ""
}

// spellingReader marks a flag value that already accepts every spelling, as the settings of a node do.
type spellingReader interface{ ReadsAllSpellings() }

// typedValue wraps a pflag value, and converts the user's input to its plain spelling before pflag parses it.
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
	// pflag reads a list as CSV, in which quotes have a meaning. So a list skips input.Plain, which would remove the quotes
	// around it.
	if v.Type() == "stringSlice" {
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
	// If the input is blank, pass it on unchanged. It must not be trimmed to "", because an empty value can mean that a
	// destination is to be removed.
	return v.Value.Set(cmp.Or(plain, text))
}

const choicesKey = "choices"

// OfferChoices offers the choices of a flag for completion, and lets the flag accept them in upper or lower case.
func OfferChoices(cmd *cobra.Command, flag string, choices []string) {
	CompleteFlag(cmd, flag, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.Flags().SetAnnotation(flag, choicesKey, choices) // it fails only for a flag that does not exist
}
