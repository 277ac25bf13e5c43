package gatewayapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const filtering = "matching a payload against the destinations' filters; use fewer patterns with *, or raise --request-timeout"

// route adds to the calls that accept events what the machine cannot read from their payloads.
func (in *ingress) route(ctx context.Context, dir *fsm.Directory, key *envelope.DataKey, events []webhook.Event, calls []cluster.Call) error {
	if !dir.HasLevel(fsm.Level6) {
		return nil
	}
	source := cmp.Or(dir.SourceByID(in.source.ID), in.source) // it has the first filter, which may have changed meanwhile
	router := webhook.Router{Provider: in.source.Provider, OrderBy: in.source.OrderBy, Filters: filtersOf(dir, source)}
	routes, err := router.RouteAll(ctx, events...)
	if err != nil {
		return outOfTime(filtering)
	}
	for i, route := range routes {
		c := calls[i].Command.(fsm.AcceptEvent)
		c.FineType, c.Refused = problem.Truncate(route.FineType, fsm.MaxEventTypeBytes), route.Refused
		c.Filters = dir.FilterVersion(dir.Destinations(source)...)
		if dir.HasLevel(fsm.Level8) && fsm.ValidAPIVersion(events[i].APIVersion) {
			c.APIVersion = events[i].APIVersion
		}
		if route.Order != "" {
			c.OrderKey = max(key.Hash("order/"+in.source.PublicID, route.Order), 1)
		}
		calls[i].Command = c
	}
	return nil
}

// filtersOf returns the filters of a source's destinations.
func filtersOf(dir *fsm.Directory, source *fsm.Source) (filters []fsm.Filter) {
	for _, s := range dir.Destinations(source) {
		if s.Filter.ID != 0 {
			filters = append(filters, s.Filter)
		}
	}
	return filters
}

// refusalsOf returns the filters of its source's destinations that refuse a stored event. It reads the payload only if there is a
// filter. An event without a complete payload has no refusals. The cost is added to page.
func (req *request) refusalsOf(ctx context.Context, e *fsm.Event, page *selection) ([]fsm.FilterID, error) {
	dir := req.Node().Directory()
	source := originOf(e, dir)
	if source == nil || e.Form != fsm.PayloadWhole {
		return nil, nil
	}
	filters := filtersOf(dir, dir.Source(e.Tenant, source.OriginID()))
	if len(filters) == 0 {
		return nil, nil
	}
	if len(e.Payload) == 0 { // a list leaves the payloads on disk
		whole, err := pipeline.FromLeader(ctx, &req.Caller, func() (*fsm.Event, error) { return req.Node().Event(ctx, e.Tenant, e.ID) })
		if err != nil || whole == nil || whole.Form != fsm.PayloadWhole {
			return nil, err
		}
		e = whole
	}
	if _, p := req.dataKey(e.Tenant); p != nil {
		return nil, p
	}
	plain, fault := req.decryptPayload(dir.Tenant(e.Tenant), e)
	page.decrypted++
	page.bytes += webhook.DecodedSize(plain)
	if fault != "" {
		return nil, nil // one damaged event must not stop a replay; its delivery reports the fault
	}
	if p := req.reserveToDecode(ctx, plain); p != nil {
		return nil, p
	}
	defer req.ReleaseLarge() // a replay reads many payloads, one after the other
	stored, err := webhook.DecodeStored(plain)
	if err != nil {
		req.unopenedPayload(e, err)
		return nil, nil
	}
	routes, err := webhook.Router{Filters: filters}.RouteAll(ctx, webhook.Event{Payload: stored.Payload})
	if err != nil {
		return nil, outOfTime(filtering)
	}
	return routes[0].Refused, nil
}

// eventRefusals has the filters that refuse each of several events.
type eventRefusals = map[fsm.EventID][]fsm.FilterID

// noteRefusals adds those of an event, if its replay would look for destinations.
func (req *request) noteRefusals(ctx context.Context, e *fsm.Event, to eventRefusals, page *selection) error {
	if !e.Unmatched() {
		return nil
	}
	refused, err := req.refusalsOf(ctx, e, page)
	if len(refused) > 0 {
		to[e.ID] = refused
	}
	return err
}

// checkRouting refuses a filter or an orderBy that cannot work.
func checkRouting(in *types.SourceSettings) *problem.Problem {
	if len(in.Filter) > fsm.MaxFilterFields {
		return problem.InvalidField.New("filter has more than %d pointers", fsm.MaxFilterFields)
	}
	for _, pointer := range slices.Sorted(maps.Keys(in.Filter)) {
		if len(pointer) > fsm.MaxPointerBytes {
			return problem.InvalidField.New("filter has a pointer of more than %d bytes", fsm.MaxPointerBytes)
		}
		if err := webhook.CheckPointer(pointer); err != nil {
			return problem.InvalidField.New("filter: %q %s", pointer, err)
		}
		if len(in.Filter[pointer]) == 0 {
			return problem.InvalidField.New("filter: %q has no values, so no event could match; * matches any value", pointer)
		}
	}
	if in.OrderBy != nil && *in.OrderBy != "" {
		if err := webhook.CheckPointer(*in.OrderBy); err != nil {
			return problem.InvalidField.New("orderBy %s", err)
		}
	}
	return nil
}

// checkRoutingOf refuses a filter or an orderBy that the source's provider, or a node of the cluster, cannot have.
func (req *request) checkRoutingOf(s *fsm.Source) *problem.Problem {
	switch {
	case s.Filter.ID == 0 && s.OrderBy == "":
		return nil
	case s.Provider == fsm.OwnProvider:
		return problem.InvalidField.New("filter and orderBy are not taken: the source of %s gets all warnings", fsm.OwnProvider)
	case s.Provider == "braintree":
		return problem.InvalidField.New("filter and orderBy are not taken: the payloads of braintree are XML; use eventTypes")
	case !req.Node().Directory().HasLevel(fsm.Level6):
		return problem.UpgradePending.New("filter and orderBy need feature level %d: upgrade all nodes first; nothing was changed", fsm.Level6)
	}
	return nil
}

// applyRouting changes the filter and orderBy if the request has them. So a client that knows neither keeps them.
func applyRouting(s *fsm.Source, in *types.SourceSettings) {
	if in.OrderBy != nil {
		s.OrderBy = *in.OrderBy
	}
	if in.Filter == nil {
		return
	}
	s.Filter = fsm.Filter{}
	for _, pointer := range slices.Sorted(maps.Keys(in.Filter)) {
		s.Filter.Fields = append(s.Filter.Fields, fsm.FieldFilter{Pointer: pointer, Values: in.Filter[pointer]})
	}
	if len(in.Filter) > 0 {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q", s.Filter.Fields))
		s.Filter.ID = fsm.FilterID(max(binary.BigEndian.Uint64(sum[:]), 1))
	}
}

// filterOf returns a destination's filter as the API shows it; nil for none.
func filterOf(s *fsm.Source) map[string][]string {
	if s.Filter.ID == 0 {
		return nil
	}
	filter := make(map[string][]string, len(s.Filter.Fields))
	for _, f := range s.Filter.Fields {
		filter[f.Pointer] = f.Values
	}
	return filter
}
