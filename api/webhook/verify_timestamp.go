package webhook

import (
	"strconv"
	"time"
)

// timestampFormat is how a provider writes a time.
type timestampFormat uint8

const (
	unixSeconds timestampFormat = iota
	unixMillis
	rfc3339
)

// These constants limit the digits of a Unix timestamp. A longer timestamp lies beyond the year 30000, where the arithmetic
// of package time is not exact.
const (
	maxSecondsDigits = 12
	maxMillisDigits  = 15
)

// parse reads a timestamp strictly: digits only, or RFC 3339 with or without a fraction.
func (f timestampFormat) parse(text string) (time.Time, bool) {
	switch f {
	case unixSeconds:
		n, ok := parseDigits(text, maxSecondsDigits)
		return time.Unix(n, 0).UTC(), ok
	case unixMillis:
		n, ok := parseDigits(text, maxMillisDigits)
		return time.UnixMilli(n).UTC(), ok
	default:
		at, err := time.Parse(time.RFC3339, text)
		return at.UTC(), err == nil
	}
}

func parseDigits(text string, limit int) (int64, bool) {
	if len(text) == 0 || len(text) > limit {
		return 0, false
	}
	for i := range len(text) {
		if text[i] < '0' || text[i] > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

// fresh reports whether a signed timestamp is within the tolerance.
func fresh(text string, f timestampFormat, receivedAt time.Time, tolerance time.Duration) bool {
	at, ok := f.parse(text)
	if !ok {
		return false
	}
	age := receivedAt.Sub(at)
	return age <= tolerance && age >= -tolerance
}

// format is the inverse of parse.
func (f timestampFormat) format(at time.Time) string {
	switch f {
	case unixSeconds:
		return strconv.FormatInt(at.Unix(), 10)
	case unixMillis:
		return strconv.FormatInt(at.UnixMilli(), 10)
	default:
		return at.UTC().Format(time.RFC3339)
	}
}
