package webhook

import (
	"context"
	"net/http"

	"github.com/syllecta/syllecta/fsm"
)

// Router reads those fields of an event's payload that decide which destinations get the event, and in which order. It
// serves one source.
type Router struct {
	Provider string
	// OrderBy is a JSON Pointer or a header that replaces the provider's own order key; "" for none. See HeaderNamedBy.
	OrderBy string
	// Filters are those of the source's destinations.
	Filters []fsm.Filter
	// Header has the stored headers of the events' request.
	Header http.Header
}

// Route is the result of a Router for one event.
type Route struct {
	// FineType is a more specific type of the event, in the form name:detail, such as page.messaging:echo. It is "" if the
	// event has none.
	FineType string
	// Order is the order key: events with the same key are delivered in order. It is "" for none. It may be personal data,
	// such as a phone number.
	Order string
	// Refused are the filters that refuse the event.
	Refused []fsm.FilterID
}

// Route returns the route of an event. It scans the payload once, or not at all if neither the provider nor the source needs
// a field of it.
func (r Router) Route(e *Event) Route {
	routes, _ := r.RouteAll(context.Background(), *e) // that context never ends
	return routes[0]
}

// RouteAll is Route for the events of one request. It fails only if ctx ends.
func (r Router) RouteAll(ctx context.Context, events ...Event) ([]Route, error) {
	routes := make([]Route, len(events))
	filters := withSingleStars(r.Filters)
	for i := range events {
		var tree pointerTree
		fineType := watchFineType(&tree, r.Provider, events[i].RawType)
		order := r.watchOrder(&tree, events[i].RawType)
		refusals := watchFilters(&tree, filters, r.Header)
		// If the payload cannot be parsed, its Route stays empty, so no filter refuses the event.
		if tree.scan(ctx, events[i].Payload) == nil {
			routes[i] = Route{FineType: fineType(), Order: order(), Refused: refusals()}
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return routes, nil
}
