package recordcmd

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

// waitsForPerson is the value of waitsFor that marks a blocked key.
const waitsForPerson = "person"

var waitsForChoices = []string{waitsForPerson, "reconcile", "expiry", "retry"}

// waitsForNotes explains each value of waitsFor.
var waitsForNotes = map[string]string{
	waitsForPerson: "blocked until you complete or delete the record, a caller reconciles, or it expires",
	"reconcile":    "only a claim with reconcile can take the lock over",
	"expiry":       "the middleware or the proxy rejects this key until the record expires",
	"retry":        "a retry without atMostOnce can take the lock over",
}

func addWaitsFor(cmd *cobra.Command, query *types.LockQuery) {
	cmd.Flags().StringVar(&query.WaitsFor, "waits-for", "",
		"only lapsed locks that wait for this `resolution`: person (the blocked keys), reconcile, expiry or retry")
	cli.OfferChoices(cmd, "waits-for", waitsForChoices)
}

// checkWaitsFor checks --waits-for, and narrows the query to the lapsed locks if that flag is set.
func checkWaitsFor(cmd *cobra.Command, query *types.LockQuery) error {
	switch {
	case !cmd.Flags().Changed("waits-for"):
		return nil
	case !slices.Contains(waitsForChoices, query.WaitsFor):
		return cli.UsageErrorf("--waits-for: invalid value %q; it must be %s", cli.Shorten(query.WaitsFor), words.OneOf(waitsForChoices))
	case query.State == "locked" || query.State == "completed" || query.Status != "":
		return cli.UsageErrorf("--waits-for lists only lapsed locks; remove --state and --status")
	}
	query.State = "lapsed"
	return nil
}

// checkWaitsForApplied fails if the leader has ignored --waits-for. A script would otherwise take every lapsed lock for a match.
func checkWaitsForApplied(query types.LockQuery, locks []types.Lock) error {
	lacksValue := func(l types.Lock) bool { return l.WaitsFor == "" }
	if query.WaitsFor != "" && slices.ContainsFunc(locks, lacksValue) {
		return errors.New("the cluster ignores --waits-for, which needs release 0.18.0 on all nodes and feature level 18; " +
			"list all lapsed locks without this flag")
	}
	return nil
}

// waitsForText returns a value of waitsFor with its explanation.
func waitsForText(waitsFor string) string {
	if note := waitsForNotes[waitsFor]; note != "" {
		return waitsFor + " (" + note + ")"
	}
	return waitsFor
}

// lockNote returns the note on a lock, for a table without a column for waitsFor.
func lockNote(l *types.Lock) string {
	takeovers := takeoverNote(l.Takeovers, l.EarlierHolder)
	switch {
	case l.WaitsFor != waitsForPerson:
		return takeovers
	case takeovers == "":
		return "blocked"
	default:
		return "blocked; " + takeovers
	}
}

// noteBlocked says how many of the listed locks block their keys, if any do.
func noteBlocked(t *cli.Terminal, locks []types.Lock) {
	var blocked int64
	for i := range locks {
		if locks[i].WaitsFor == waitsForPerson {
			blocked++
		}
	}
	if blocked > 0 {
		t.Note(words.Count(blocked, "listed key is", "listed keys are") + " blocked; for the next steps, run: syllecta manual tasks/records.md")
	}
}
