package webhook

import (
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// Receipt is the content of a verified request.
type Receipt struct {
	// Events are the provider's events, in its order. A handshake has none, and a batch may be empty.
	Events []Event
	// Handshake is true if the provider only tests the destination. Response must then be sent.
	Handshake bool
	// Response is what the provider expects on success. It is zero if any body will do.
	Response Response
	// Only200 is true if the provider takes 202 for a failure.
	Only200 bool
	// Query belongs to all events.
	Query Query
	// Body is set if the request's body has a secret. It is stored in its place, and for a single event it is the raw body.
	Body []byte
}

// Response is an HTTP response.
type Response struct {
	Status      int
	ContentType string // "" for none
	Body        []byte
}

// IsZero reports whether any body will do.
func (a Response) IsZero() bool { return a.Status == 0 }

// Event is one thing that happened at a provider.
type Event struct {
	// ID is the same in all duplicates of an event, and different for all other events of the source. If the provider's
	// id alone does not ensure that, other parts follow it, separated by slashes and escaped as in a URL's path. It is
	// 1 to MaxIDBytes bytes of UTF-8 without control characters: a hash stands for an id that is not, and a hash of
	// the content for one that is missing.
	ID string
	// Distinction is set if two events may share the ID. It has short hashes of all that tells them apart and that a retry leaves
	// unchanged.
	Distinction string
	// Repeats says what else the state machine may expect of a retry.
	Repeats fsm.Repeats
	// Former is set if the event had another ID while its source had no dedupe setting, or below feature level 7.
	Former fsm.FormerID
	// better identifies the event for a source with a dedupe setting; nil if ID does. Other sources keep the ids that their
	// destinations know.
	better *betterID
	// kind says how much the ID proves.
	kind idKind
	// lasting is all content that a retry leaves unchanged. It counts under every setting, and stands for an id that is missing.
	// Without it, the content is the payload without the fields at the changing paths.
	lasting  []byte
	changing []string
	// scope is set if the ID is unique only among the events that share the scope.
	scope []byte
	// RawType is the provider's own type; "" if it has none.
	RawType string
	// Type is the type in the vocabulary that all providers share, or RawType if that has no equivalent.
	Type string
	// APIVersion is the version of the payload, if the provider can send one event in several; otherwise "".
	APIVersion string
	// OccurredAt is by the provider's clock; zero if unknown.
	OccurredAt time.Time
	// Payload is the event as JSON: the bytes that were sent, an object with the fields of a form, or a string with
	// other content (XML). The provider's JSON may have duplicate fields below the event's own level, and halves of
	// surrogate pairs, which strict readers refuse.
	Payload []byte
}
