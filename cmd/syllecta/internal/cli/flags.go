package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/internal/input"
)

// InRange returns a usage error if the value of a flag is outside its bounds.
func InRange[T int | int64](flag string, value, low, high T) error {
	if low <= value && value <= high {
		return nil
	}
	return UsageErrorf("--%s: invalid value %d; it must be a whole number from %d to %d", flag, value, low, high)
}

// IfGiven returns the value of a flag, or nil if the flag is not on the command line.
func IfGiven[T any](cmd *cobra.Command, flag string, value *T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return value
}

// ReadPeriodEnd rewrites the value of --from or --to in a form that every node accepts: an RFC 3339 time, or a date. It does
// not convert a date to a time, because that would change the meaning: with a date, --to includes that whole day.
func ReadPeriodEnd(cmd *cobra.Command, flag string, text *string, now time.Time) error {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	at, err := input.Time(*text, time.UTC, now)
	if err != nil {
		if flag == "to" && cmd.Flags().Lookup("to-destination") != nil {
			err = fmt.Errorf("%w; to specify a destination, use --to-destination", err)
		}
		return UsageErrorf("--%s: invalid value %q: %w", flag, Shorten(*text), err)
	}
	layout := time.RFC3339Nano
	if _, err := input.Day(*text, time.UTC, now); err == nil {
		layout = time.DateOnly
	}
	*text = at.Format(layout)
	return nil
}

// MinEpochUsage is the help text of --min-epoch. The commands that restore a backup and that recover a cluster both have
// this flag.
const MinEpochUsage = "minimum `epoch` for new fences (fencing tokens); set it higher than the epoch of every other cluster that has used this data"

// CheckMinEpoch returns a usage error if the value of --min-epoch exceeds the parameter `highest`.
func CheckMinEpoch(epoch, highest uint64) error {
	if epoch > highest {
		return UsageErrorf("--min-epoch: %d is too large; the maximum is %d (a fence's epoch is the fence divided by 2^40)", epoch, highest)
	}
	return nil
}
