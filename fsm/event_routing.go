package fsm

import "encoding/binary"

// Routing has the values from an event's payload that are needed to deliver the event. The API extracts them, because the
// state machine cannot decrypt the payload. Routing needs Level6.
type Routing struct {
	// FineType names the event's type more specifically than the event's Type and RawType do. It has at most
	// MaxEventTypeBytes, and is "" if the provider has no such name.
	FineType string
	// OrderKey groups events whose first delivery attempts must happen in order. It is 0 for an event in no such group.
	OrderKey uint64
}

func appendRouting(b []byte, r Routing) []byte {
	return binary.AppendUvarint(appendString(b, r.FineType), r.OrderKey)
}

func (d *decoder) routing() Routing {
	return Routing{FineType: d.string(0, MaxEventTypeBytes, "fine type"), OrderKey: d.uvarint("order key")}
}
