// Package stucktext describes a destination's stuck events, in the same words for warnings and for commands.
package stucktext

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// plainType matches the event types that need no quotes, in a sentence or in any shell. The sender chooses the type.
var plainType = regexp.MustCompile(`^\w[\w.:/-]*$`)

// Describe returns a text such as "2 events of type order.paid that keep failing: the last response had status 500".
func Describe(s *types.StuckEvents) string {
	kind := s.Type
	if !plainType.MatchString(kind) {
		kind = strconv.Quote(kind)
	}
	text := words.Count(s.Count, "event", "events")
	switch {
	case s.Type == "":
	case s.OtherTypes:
		text += " of " + kind + " and other types"
	default:
		text += " of type " + kind
	}
	why := cmp.Or(s.LastFailure.Error, fmt.Sprint("the last response had status ", s.LastFailure.StatusCode))
	return text + words.Form(s.Count, " that keeps failing: ", " that keep failing: ") + why
}

// Filter returns flags of `events list` that select all the stuck events, and as few other queued events as possible. The
// destination may be "".
func Filter(provider, source, destination string, s *types.StuckEvents) string {
	flags := "--status queued --provider " + provider + " --source " + source
	if destination != "" {
		flags += " --destination " + destination
	}
	if !s.OtherTypes && plainType.MatchString(s.Type) {
		flags += " --type " + s.Type
	}
	return flags
}
