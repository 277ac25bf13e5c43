package types

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// WarningQuery selects the warnings of the whole cluster.
type WarningQuery struct {
	// NodesOnly omits warnings about tenants. The node that receives the request then responds without contacting the leader.
	NodesOnly bool `json:"nodesOnly,omitzero"`
}

// WarningList lists the conditions that need attention.
type WarningList struct {
	// Warnings are the most severe warnings, at most 1,000. Errors come first. Within a severity, warnings about nodes come
	// first.
	Warnings []Warning `json:"warnings"`
	// More is the number of additional warnings that are not listed.
	More int `json:"more,omitzero"`
	// Passed lists the codes of the checks that passed.
	Passed []string `json:"passed"`
}

// Warning is a condition that needs attention. It clears automatically when its cause is resolved.
type Warning struct {
	// Code is the warning code. For a list of all codes, run `syllecta manual reference/warnings.md`.
	Code string `json:"code"`
	// Severity is `error` if something is failing now or a certificate expires within three days, and `warning` if something may
	// fail soon.
	Severity string `json:"severity" enum:"error,warning"`
	// Tenant is the slug of the tenant. It is omitted if the warning is about nodes.
	Tenant string `json:"tenant,omitzero"`
	// Target is what the warning is about: a node id, the name of a setting or secret, a source as `provider/name`, an API key id,
	// or a plan limit (`claims`, `events`, `storage` or `backlog`).
	Target string `json:"target,omitzero"`
	// SourceID is the id of the source in Target.
	SourceID string `json:"sourceId,omitzero"`
	// Destination is the name of the destination that the warning is about, if the source has several.
	Destination string `json:"destination,omitzero"`
	// Since is when the condition began, if that is known.
	Since Time `json:"since,omitzero"`
	// Count is the number of events, rejected webhooks, locks, keys or elections, depending on the code. For `plan_nearly_used`, it is
	// the percentage of the limit that is used.
	Count int64 `json:"count,omitzero"`
	// Text is a human-readable description of the problem. Its wording may change.
	Text string `json:"text"`
	// Action says what to do next: either commands, one per line, or a reference to the manual.
	Action string `json:"action"`
	// Stuck describes the events of the warning `events_stuck`.
	Stuck *StuckEvents `json:"stuck,omitzero"`
}

// KeyNotice is how long before an API key's expiry the warning about it begins.
const KeyNotice = 14 * 24 * time.Hour

// KeyLabel returns a label by which people recognize an API key, as in "checkout …lNl3". hint is the end of the key's
// secret.
func KeyLabel(id, name, hint string) string { return cmp.Or(name, id) + " …" + hint }

// Date writes a time for people: 2026-12-25 10:00 UTC.
func Date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// Roughly formats a duration for the text of a warning, rounded down to one unit: "14 min", "9 days".
func Roughly(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(d, 0)/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	default:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	}
}

// Exactly formats durations that are given in seconds, without rounding: "90 s, 5 min, 24 h, 2 days". Each gets the largest
// unit that divides it, except that one day is written in hours.
func Exactly(seconds ...int64) string {
	texts := make([]string, len(seconds))
	for i, n := range seconds {
		unit := " s"
		switch {
		case n == 0: // every unit divides 0, so keep the seconds
		case n%86_400 == 0 && n > 86_400:
			n /= 86_400
			unit = " days"
		case n%3_600 == 0:
			n /= 3_600
			unit = " h"
		case n%60 == 0:
			n /= 60
			unit = " min"
		}
		texts[i] = fmt.Sprint(n, unit)
	}
	return strings.Join(texts, ", ")
}
