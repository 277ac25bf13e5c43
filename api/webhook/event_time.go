package webhook

import (
	"strings"
	"time"
)

// eventLayouts are the forms in which providers write a time. Each may have a fraction of a second. A time without a zone is
// in UTC.
var eventLayouts = []string{
	time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05 UTC", "2006-01-02 15:04:05 -0700",
	"Mon, 2 Jan 2006 15:04:05 -0700",
}

// timeOrZero parses the time at which an event occurred, and returns the zero time if the text is not a time. It accepts all
// known formats, because the format differs between a provider's products and versions. The format f only decides whether a
// number means seconds or milliseconds, and only if its magnitude leaves that open.
//
// Timestamps that a signature covers are not read here, but by the strict method parse.
func (f timestampFormat) timeOrZero(text string) time.Time {
	whole, fraction, _ := strings.Cut(text, ".")
	if n, ok := parseDigits(whole, maxMillisDigits); ok {
		// 1e12 milliseconds and 1e9 seconds are both in the year 2001. 1e11 seconds are in the year 5138.
		plausibleSeconds := n >= 1e9 && n < 1e11
		expectsMillis := f == unixMillis && !plausibleSeconds
		if n >= 1e12 || expectsMillis {
			return time.UnixMilli(n).UTC()
		}
		if nanos, ok := parseDigits((fraction + "000000000")[:9], 9); ok {
			return time.Unix(n, nanos).UTC()
		}
	}
	for _, layout := range eventLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC()
		}
	}
	return time.Time{}
}

// firstTime tries the paths in order, and returns the first valid time that it finds. If there is none, it returns the zero
// time.
func (o object) firstTime(paths ...string) time.Time {
	for _, path := range paths {
		if at := o.time(path, unixSeconds); !at.IsZero() {
			return at
		}
	}
	return time.Time{}
}
