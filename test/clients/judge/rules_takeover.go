package judge

import (
	"cmp"
	"fmt"
	"slices"
)

// remembersTakeover checks what rule 2 needs from the cluster, which is rule L8 of docs/internals/testing.md. However a protected
// takeover ends, the next holder is told of a takeover, too, unless a new attempt has ruled out the earlier work.
func remembersTakeover(_ history, s story) string {
	grants := s.all(granted)
	slices.SortStableFunc(grants, func(a, b event) int { return cmp.Compare(a.fence, b.fence) })
	for i := 1; i < len(grants); i++ {
		earlier, next := grants[i-1], grants[i]
		if earlier.inheritsWork() && !s.announces(earlier.fence, forever) && !next.takeover {
			return fmt.Sprintf("the key was free after the takeover with fence %d, although no new attempt had begun", earlier.fence)
		}
	}
	return ""
}

// announcesAttempt checks what rule 8 needs from a client. After a protected takeover, it sends newAttempt before the work,
// because its release after a safe error would otherwise not free the key.
func announcesAttempt(_ history, s story) string {
	for _, start := range s.all(began) {
		fence := s.lockOf(start)
		inheritsWork := slices.ContainsFunc(s.all(granted), func(grant event) bool { return grant.fence == fence && grant.inheritsWork() })
		if inheritsWork && !s.announces(fence, start.at) {
			return fmt.Sprintf("call %s began after a takeover without newAttempt, so a safe error could not free the key", start.call)
		}
	}
	return ""
}

// inheritsWork reports whether a grant is of a protected lock under which another owner may have done the work.
func (e event) inheritsWork() bool { return e.protection != unprotected && e.takeover && !e.soleOwner }

// announces reports whether the holder of a lock has sent newAttempt by the given moment.
func (s story) announces(fence uint64, by moment) bool {
	return slices.ContainsFunc(s.all(announcing), func(e event) bool { return e.fence == fence && e.at <= by })
}
