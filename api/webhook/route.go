package webhook

import (
	"context"

	"github.com/syllecta/syllecta/fsm"
)

// Router reads from the payloads of a source what decides their destinations and their order.
type Router struct {
	Provider string
	// OrderBy is a JSON Pointer that replaces the provider's own order key; "" for none.
	OrderBy string
	// Filters are those of the source's destinations.
	Filters []fsm.Filter
}

// Route is what a Router has read from one event.
type Route struct {
	// FineType is a name, a colon and a detail; "" if the event has no finer type.
	FineType string
	// Order is equal for events that keep their order; "" for none. It may be personal data, such as a phone number.
	Order string
	// Refused are the filters that refuse the event.
	Refused []fsm.FilterID
}

// Route reads an event's payload once. It does not read it if neither the provider nor the source asks for a field.
func (r Router) Route(e *Event) Route {
	routes, _ := r.RouteAll(context.Background(), *e) // that context never ends
	return routes[0]
}

// RouteAll is Route for the events of one request. It fails only if ctx ends.
func (r Router) RouteAll(ctx context.Context, events ...Event) ([]Route, error) {
	routes, filters := make([]Route, len(events)), withSingleStars(r.Filters)
	for i := range events {
		var tree pointerTree
		fineType := watchFineType(&tree, r.Provider, events[i].RawType)
		order := r.watchOrder(&tree, events[i].RawType)
		refusals := watchFilters(&tree, filters)
		if tree.scan(ctx, events[i].Payload) == nil { // a payload that cannot be judged is delivered
			routes[i] = Route{FineType: fineType(), Order: order(), Refused: refusals()}
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return routes, nil
}
