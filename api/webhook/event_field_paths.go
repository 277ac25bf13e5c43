package webhook

import (
	"strings"
	"time"
)

// fieldPaths says where in a provider's JSON body the properties of an event are. A path is a list of field names, separated
// by dots.
type fieldPaths struct {
	id            string // the event's id
	discriminator string // a field whose value, if present, is appended to the event's id
	rawType       string // the event's type, as the provider names it
	// subtype has the paths of fields that refine the normalised type. The first field that holds a text is used.
	subtype []string
	// apiVersion is the path of the payload's API version. It is set for providers that can send the same event in several
	// API versions.
	apiVersion string
	at         string // when the event happened
	atFormat   timestampFormat
	// changing lists the fields that may change when the provider retries. An event without an id is identified by all its
	// other fields.
	changing []string
	// isSample recognises the fixed id that a provider's "send test event" button gives to all its events. It may be nil.
	isSample func(id string) bool
	// refine gets the normalised type and the body, and returns a corrected type. It may be nil.
	refine func(word string, o object) string
}

// event parses the request's body, and returns the event and the body's fields. If idHeader is not "", the event's id comes
// from that header instead of the body.
func (m fieldPaths) event(r Request, idHeader string) (Event, object, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Event{}, nil, err
	}
	id := textOrNumber(o.value(m.id))
	if idHeader != "" {
		id = r.header(idHeader)
	}
	if extra := o.text(m.discriminator); id != "" && extra != "" {
		id = compositeID(id, extra)
	}
	e := Event{ID: id, RawType: o.text(m.rawType), Payload: payload, changing: m.changing}
	if m.apiVersion != "" {
		e.APIVersion = o.text(m.apiVersion)
	}
	if m.isSample != nil && m.isSample(id) {
		e.kind = idReused
	}
	if m.at != "" {
		e.OccurredAt = o.time(m.at, m.atFormat)
	}
	if id == "" {
		e.lasting = lastingJSON(payload, m.changing...)
	}
	return e, o, nil
}

func (m fieldPaths) subtypeOf(o object) string {
	for _, path := range m.subtype {
		if text := o.text(path); text != "" {
			return text
		}
	}
	return ""
}

// readFields returns the readFunc for a provider that sends one event in each body.
func readFields(types typeTable, idHeader string, m fieldPaths) readFunc {
	return func(_ Source, r Request, _ int) (Receipt, error) {
		e, o, err := m.event(r, idHeader)
		if err != nil {
			return Receipt{}, err
		}
		e.Type = types.normalise(e.RawType, m.subtypeOf(o))
		if m.refine != nil {
			e.Type = m.refine(e.Type, o)
		}
		return oneEvent(e), nil
	}
}

func oneEvent(e Event) Receipt { return Receipt{Events: []Event{e}} }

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
