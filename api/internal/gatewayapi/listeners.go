package gatewayapi

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/limiter"
	"github.com/syllecta/syllecta/api/internal/listeners"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// listenerWait is how long a listener's request waits for an attempt. A request that moves to a new leader waits twice,
	// and many load balancers end a silent request after 30 s.
	listenerWait = 10 * time.Second
	// The requests of listeners may take one in connectionsPerListener of a node's connections, and at most maxListeners. One
	// tenant gets at most half of that.
	connectionsPerListener = 8
	minListeners           = 2
	maxListeners           = 512
)

func newListenerSlots(p *pipeline.Server) *limiter.Shares {
	return limiter.NewShares(int64(min(max(p.Config().MaxConnections/connectionsPerListener, minListeners), maxListeners)))
}

func listenersNotAllowed() *problem.Problem {
	return problem.Forbidden.New("listeners are not allowed on this cluster; an operator can enable them with callback_allow_listeners")
}

// listen polls for a listener's next delivery attempt. The destination's `callbackUrl` must be `listener`. The request reports the
// outcome of the listener's previous attempt and waits for the next one, which the listener then sends to its service. Concurrent
// requests share the destination's attempts.
func listen(ctx context.Context, req *request, in types.Listening) (*types.NextAttempt, error) {
	if req.api.Listeners == nil {
		return nil, listenersNotAllowed()
	}
	if err := req.EnterTenant(ctx); err != nil {
		return nil, err
	}
	// A follower counts the request, too, because forwarding takes two of its connections.
	tenant := req.OwnTenant().ID
	hasSlot := req.api.listenerSlots.Add(tenant, 1)
	switch {
	case hasSlot:
		defer req.api.listenerSlots.Remove(tenant, 1)
	case in.Response == nil:
		return nil, problem.Busy.New("the tenant has too many listeners connected to this node")
	}

	// Unlike other requests, this one needs no linearizable read, because only the real leader's attempts can be recorded.
	var sharedWith *types.ListenerKey
	attempt, err := pipeline.FromLeader(ctx, &req.Caller, func() (*types.ListenerAttempt, error) {
		s, err := req.destinationOfListener(ctx)
		if err != nil {
			return nil, err
		}
		req.arrive(s, in.Response)
		leave := req.api.Listeners.Attend(s, req.listenerKey())
		defer func() {
			sharedWith = req.otherListenerKey(s)
			leave()
		}()
		if in.Last || !hasSlot {
			return nil, nil
		}
		waiting, cancel := context.WithTimeout(ctx, listenerWait)
		defer cancel()
		return req.api.Listeners.Take(waiting, s)
	})
	switch {
	case err != nil:
		return nil, err
	case attempt != nil:
		return &types.NextAttempt{Attempt: attempt, SharedWith: sharedWith}, req.reserveToSend(ctx, len(attempt.Body))
	case ctx.Err() != nil:
		req.NoteCause(ctx.Err()) // if the listener has left, the request is then counted as caller_gone
		return nil, problem.Busy.New("the node is stopping")
	}
	return &types.NextAttempt{SharedWith: sharedWith}, nil
}

// listenerKey names the request's credential.
func (req *request) listenerKey() types.ListenerKey {
	if key := req.Key(); key != nil {
		return types.ListenerKey{ID: key.PublicID, Name: key.Name}
	}
	return types.ListenerKey{Name: "admin token"}
}

// listenerKeysOf returns the keys of a destination's connected listeners. Only the leader knows them.
func (req *request) listenerKeysOf(s *fsm.Source) []types.ListenerKey {
	if s.CallbackURL != fsm.ListenerURL || req.api.Listeners == nil {
		return nil
	}
	return req.api.Listeners.Keys(s)
}

// otherListenerKey returns the first key of a destination's listeners that is not the request's own, or nil.
func (req *request) otherListenerKey(s *fsm.Source) *types.ListenerKey {
	for _, key := range req.listenerKeysOf(s) {
		if key.ID != req.listenerKey().ID {
			return &key
		}
	}
	return nil
}

// destinationOfListener returns the destination that the URL's path names, unless that has a URL.
func (req *request) destinationOfListener(ctx context.Context) (*fsm.Source, error) {
	s, p := req.sourceInPath(req.OwnTenant())
	if p != nil { // a new leader may not have applied the destination's creation yet
		var err error
		if _, s, err = req.source(ctx); err != nil {
			return nil, err
		}
	}
	if s.CallbackURL != fsm.ListenerURL {
		return nil, problem.Conflict.New("the destination does not accept listeners; its callbackUrl must be %q", fsm.ListenerURL)
	}
	return s, nil
}

// arrive tells the hub of a listener's request. If the destination pauses because it had no listener, that pause ends.
func (req *request) arrive(s *fsm.Source, response *types.ListenerResponse) {
	isFirst := req.api.Listeners.Arrive(s, response)
	if !isFirst {
		return
	}
	if state := req.api.Destination(s); state.PausedBy == pausedByFailures && state.LastFailure.Error == listeners.ErrMissing.Error() {
		req.api.Resume(s.ID)
	}
}

// reserveToSend waits for the memory of a response with a body of that size. The attempt's own reservation ends with its timeout,
// even if the listener has not read the response by then.
func (req *request) reserveToSend(ctx context.Context, bodyBytes int) error {
	var p *problem.Problem
	if bodyBytes > webhook.MaxLargeBytes {
		p = req.ReserveLarge(ctx, bodyBytes)
	} else {
		p = req.Reserve(ctx, 2*bodyBytes)
	}
	if p != nil {
		return p
	}
	return nil
}

// checkListenerDestination refuses the settings that a temporary destination, or any destination for listeners, cannot have.
func (req *request) checkListenerDestination(s *fsm.Source) *problem.Problem {
	switch {
	case s.Temporary() && s.CallbackURL != fsm.ListenerURL:
		return problem.InvalidField.New("a destination whose name begins with %s is temporary, so its callbackUrl must be %s",
			fsm.TemporaryPrefix, fsm.ListenerURL)
	case s.Temporary() && len(s.Filter.Fields) > 0:
		return problem.InvalidField.New("a temporary destination cannot have a filter, because filters delay the response to the provider; use eventTypes")
	case len(s.ResignSecret) > 0:
		return req.checkURLToSign(s)
	}
	return nil
}

func (req *request) removeTemporary(ctx context.Context, destinations ...*fsm.Source) error {
	for i, s := range destinations {
		err := req.OnLeader(ctx, func() error {
			hasBegun, err := listeners.Remove(ctx, req.Node(), s)
			if err != nil {
				return req.AfterPart(err, hasBegun || i > 0)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// omitCopies makes a list leave out the events of temporary destinations that it does not name. A stored destination without a
// creator stays listed until its listener ends, because the release that created it listed its events.
func (req *request) omitCopies(q *fsm.EventQuery) {
	q.OnlyLasting = true
	dir := req.Node().Directory()
	for _, source := range dir.Sources(q.Tenant) {
		for _, s := range dir.TemporaryDestinations(source) {
			if s.CreatedBy == "" {
				q.AlsoListed = append(q.AlsoListed, s.ID)
			}
		}
	}
}

// destinationNamed returns a source's destination, which may be temporary, or nil.
func destinationNamed(dir *fsm.Directory, source *fsm.Source, name string) *fsm.Source {
	if !strings.HasPrefix(name, fsm.TemporaryPrefix) {
		return dir.Destination(source, name)
	}
	temporary := dir.TemporaryDestinations(source)
	if i := slices.IndexFunc(temporary, func(s *fsm.Source) bool { return s.Destination == name }); i >= 0 {
		return temporary[i]
	}
	return nil
}

// allDestinations returns a source's destinations, with the temporary ones at the end.
func allDestinations(dir *fsm.Directory, source *fsm.Source) []*fsm.Source {
	return append(dir.Destinations(source), dir.TemporaryDestinations(source)...)
}
