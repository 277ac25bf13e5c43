package fieldnames

import (
	"regexp"
	"slices"
)

// A program may use one object for all its requests about a record. So each request accepts the fields of the others, unless it would
// then succeed without doing what the field asks for.
//
// A claim and a delete reject all other names, because the caller loses nothing by that. A save, a renewal and a release come during
// or after the work, so they reject only a name that may carry what the request is for.

// The fields of the requests about a record.
var (
	Claim = []string{"scope", "key", "owner", "fingerprint", "ttlSeconds", "lockMs", "waitMs", "atMostOnce", "reconcile"}
	// Save leaves out owner and fingerprint, because a misspelling of those must not cost a result.
	Save     = []string{"scope", "key", "token", "status", "headers", "body", "ttlSeconds", "ifState"}
	HeldLock = []string{"scope", "key", "token", "owner", "lockMs", "newAttempt"}
	Delete   = []string{"scope", "key", "ifState"}
)

// declined was a field of a renewal up to release 0.17.0. Programs may still send it, so every request accepts and ignores it.
const declined = "declined"

// grant has the fields of the response that grants a lock, which a program may copy into its later requests.
var grant = []string{
	"cached", "locked", "token", "fence", "leaseMs", "takeover", "takeovers", "earlierAttemptAt", "soleOwner", "earlierDeclined",
}

// FitsClaim reports whether a claim accepts a field. A result is not among those fields, because it would not be saved.
func FitsClaim(name string) bool {
	return slices.Contains(Claim, name) || slices.Contains(HeldLock, name) || name == declined
}

// unconditional has the fields of other requests that nobody can take for a condition of a delete, as they can token or status.
var unconditional = []string{"ttlSeconds", "lockMs", "waitMs", "atMostOnce", "reconcile", "newAttempt", declined, "headers", "body"}

// FitsDelete reports whether a delete accepts a field or a query parameter.
func FitsDelete(name string) bool {
	return slices.Contains(Delete, name) || slices.Contains(unconditional, name)
}

// MayBeResult reports whether a field of a save without a body may hold the result.
func MayBeResult(name string) bool {
	return !FitsClaim(name) && !slices.Contains(Save, name) && !slices.Contains(grant, name) && !IsDryRun(name)
}

// duration matches the normalized names that mean the new lease in a renewal.
var duration = regexp.MustCompile(`^(lease|lock|extend|extension|ttl|timeout|duration|expires)(by|for|time|timeout|duration|ttl)?` + timeUnit)

// Lease returns the field that asks for a new lease under a wrong name, among those of a renewal without lockMs. It returns "" if
// there is none.
func Lease(names []string) string {
	repeatsGrant := slices.Contains(names, "fence")
	for _, name := range names {
		isRepeated := slices.Contains(Claim, name) || (repeatsGrant && slices.Contains(grant, name))
		if !isRepeated && len(name) <= MaxBytes && duration.MatchString(normalize(name)) {
			return name
		}
	}
	return ""
}
