// Package stucktext describes a destination's stuck events, in the same words for warnings and for commands.
package stucktext

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"

	"github.com/syllecta/syllecta/internal/words"
)

// plainType matches the event types that need no quotes, in a sentence or in any shell. The sender chooses the type.
var plainType = regexp.MustCompile(`^\w[\w.:/-]*$`)

// Describe returns a text such as "2 events of type order.paid that have failed at least three times: the last response had
// status 500". It does not claim that they still fail, because the cause may have ended since their last attempts.
// otherTypes says that only some of the events have eventType. lastStatus is shown if lastError is "".
func Describe(count int64, eventType string, otherTypes bool, lastError string, lastStatus int) string {
	kind := eventType
	if !plainType.MatchString(kind) {
		kind = strconv.Quote(kind)
	}
	text := words.Count(count, "event", "events")
	switch {
	case eventType == "":
	case otherTypes:
		text += " of " + kind + " and other types"
	default:
		text += " of type " + kind
	}
	why := cmp.Or(lastError, fmt.Sprint("the last response had status ", lastStatus))
	return text + words.Form(count, " that has", " that have") + " failed at least three times: " + why
}

// Filter returns flags of `events list` that select all the stuck events, and as few other queued events as possible. The
// destination may be "".
func Filter(provider, source, destination, eventType string, otherTypes bool) string {
	flags := "--status queued --provider " + provider + " --source " + source
	if destination != "" {
		flags += " --destination " + destination
	}
	if !otherTypes && plainType.MatchString(eventType) {
		flags += " --type " + eventType
	}
	return flags
}
