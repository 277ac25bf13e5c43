package types

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// WarningQuery selects the warnings of the whole cluster.
type WarningQuery struct {
	// NodesOnly leaves out the warnings about tenants. Then the node responds itself, and does not ask the leader.
	NodesOnly bool `json:"nodesOnly,omitzero"`
}

// WarningList is what needs a person.
type WarningList struct {
	// Warnings are the worst 1,000: errors first, and among equals those about nodes.
	Warnings []Warning `json:"warnings"`
	// More is the number of warnings that were left out.
	More int `json:"more,omitzero"`
	// Passed are the codes that were checked, and of which there is no warning.
	Passed []string `json:"passed"`
}

// Warning is one thing that needs a person. It ends by itself when its cause has gone.
type Warning struct {
	// Code names the condition. The command "syllecta manual SETTINGS.md" lists all codes.
	Code string `json:"code"`
	// Severity is error if something fails now, and warning if it may fail soon.
	Severity string `json:"severity" enum:"error,warning"`
	// Tenant is the slug of the tenant. It is absent if the warning is about nodes.
	Tenant string `json:"tenant,omitzero"`
	// Target is a node's id, the name of a setting or secret, a source as provider/name, the id of an API key, or a limit of the plan: claims,
	// events, storage or backlog.
	Target string `json:"target,omitzero"`
	// SourceID is the id of the source that Target names.
	SourceID string `json:"sourceId,omitzero"`
	// Destination is the name of the source's destination that the warning is about, if it has several.
	Destination string `json:"destination,omitzero"`
	// Since is when it began, if that is known.
	Since Time `json:"since,omitzero"`
	// Count is the number of events, refused webhooks, locks or elections. For plan_nearly_used it is the used part in per cent.
	Count int64 `json:"count,omitzero"`
	// Text says what is wrong. Its words may change.
	Text string `json:"text"`
	// Action is the next step: commands, one per line, or where to read on.
	Action string `json:"action"`
}

// KeyNotice is how long before an API key expires there is a warning.
const KeyNotice = 14 * 24 * time.Hour

// KeyLabel names an API key for people, with the end of its secret: checkout …lNl3.
func KeyLabel(id, name, hint string) string { return cmp.Or(name, id) + " …" + hint }

// Date writes a time for people: 2026-12-25 10:00 UTC.
func Date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// Roughly writes a duration as the text of a warning does, in one unit: 14 min, 9 days.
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

// Exactly writes times without rounding, each in its largest unit.
func Exactly(seconds ...int64) string {
	texts := make([]string, len(seconds))
	for i, n := range seconds {
		unit := " s"
		switch {
		case n == 0:
		case n%86_400 == 0 && n > 86_400:
			n, unit = n/86_400, " days"
		case n%3_600 == 0:
			n, unit = n/3_600, " h"
		case n%60 == 0:
			n, unit = n/60, " min"
		}
		texts[i] = fmt.Sprint(n, unit)
	}
	return strings.Join(texts, ", ")
}
