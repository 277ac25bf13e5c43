package gatewayapi

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// refusalsKept is for how long a reason is shown after its latest refusal.
	refusalsKept = 7 * 24 * time.Hour
	// maxSharedRefusals bounds the rows that a node tells the others, several times a second.
	maxSharedRefusals = 64
	// A source is refusing after minRefusals, if it has accepted nothing for minSilence.
	minRefusals, minSilence = 3, time.Minute
)

// refusalTexts has all reasons of types.Refusal.
var refusalTexts = map[string]string{
	"no_signature":    "no signature",
	"wrong_signature": "the signature fits no secret",
	"old_timestamp":   "the signature is right, but its time is outside the tolerance",
	"no_secret":       "the source lacks a secret or an option",
	"unreadable":      "the request cannot be read",
	"missing_id":      "the event has no id",
	"too_large":       "the request is too large",
	"usage_limit":     "a limit of the plan is reached",
	"rate_limit":      "too many requests came at once",
	"no_room":         "there is no room for more events",
	"unavailable":     "the cluster could not serve the request",
}

// refusalReason says why a provider's request got a problem.
func refusalReason(kind *problem.Kind, signed, outdated bool) string {
	switch kind.Code {
	case problem.InvalidSignature.Code:
		if outdated {
			return "old_timestamp"
		}
		if signed {
			return "wrong_signature"
		}
		return "no_signature"
	case problem.SourceNotReady.Code:
		return "no_secret"
	case problem.MissingEventID.Code:
		return "missing_id"
	case problem.BodyTooLarge.Code, problem.HeadersTooLarge.Code:
		return "too_large"
	case problem.UsageLimitExceeded.Code:
		return "usage_limit"
	case problem.RateLimited.Code:
		return "rate_limit"
	case problem.EventsFull.Code, problem.StorageFull.Code:
		return "no_room"
	}
	if kind.Retry == problem.RetryNever {
		return "unreadable"
	}
	return "unavailable"
}

// refusals counts the webhooks that this node has refused, in one row for each source and reason. Anybody can cause a refusal,
// so it is kept in memory only, and a flood for one reason hides no other.
type refusals struct {
	mu       sync.Mutex
	bySource map[string][]cluster.WebhookRefusals // by PublicID
}

// note counts a refusal. acceptedMs is when the source last accepted a webhook. stray says that the request is hardly the provider's.
func (r *refusals) note(source, reason string, nowMs, acceptedMs int64, stray bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bySource == nil {
		r.bySource = make(map[string][]cluster.WebhookRefusals)
	}
	rows := r.bySource[source]
	i := slices.IndexFunc(rows, func(row cluster.WebhookRefusals) bool { return row.Reason == reason })
	if i < 0 {
		i, rows = len(rows), append(rows, cluster.WebhookRefusals{Source: source, Reason: reason, FirstAtMs: nowMs})
		r.bySource[source] = rows
	}
	row := &rows[i]
	row.Count, row.LastAtMs = row.Count+1, nowMs
	if stray {
		return
	}
	if row.RunSinceMs <= acceptedMs {
		row.Run, row.RunSinceMs = 0, nowMs
	}
	row.Run++
}

func (r *refusals) of(source string) []cluster.WebhookRefusals {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.bySource[source])
}

// share forgets the rows that are too old, and returns the latest for the other nodes.
func (r *refusals) share(nowMs int64) (latest []cluster.WebhookRefusals) {
	r.mu.Lock()
	for source, rows := range r.bySource {
		rows = slices.DeleteFunc(rows, func(row cluster.WebhookRefusals) bool { return nowMs-row.LastAtMs > refusalsKept.Milliseconds() })
		if r.bySource[source] = rows; len(rows) == 0 {
			delete(r.bySource, source)
		}
		latest = append(latest, rows...)
	}
	r.mu.Unlock()
	slices.SortFunc(latest, func(a, b cluster.WebhookRefusals) int { return cmp.Compare(b.LastAtMs, a.LastAtMs) })
	return slices.Clone(latest[:min(len(latest), maxSharedRefusals)])
}

// Refused counts a problem for the source that a provider's request names, if there is one.
func (req *request) Refused(p *problem.Problem) {
	// A starting server refuses requests before it has a node, and req.Node needs one.
	if req.Request.Node() == nil || p.Kind == problem.OutcomeUnknown {
		return
	}
	if req.Forwarded() && p.Kind == problem.NoLeader || p.Kind == problem.RedirectExpired {
		return // the node that has forwarded the request tries again
	}
	in := req.webhook
	if in == nil { // it was refused before its handler, or at a follower
		var query types.WebhookQuery
		if readSourceName(req, &query) != nil {
			return
		}
		if in, _ = req.ingressTo(query.Source); in == nil {
			return
		}
	}
	s := in.source
	adapter, _ := webhook.NewSource(s.Provider, s.Options, nil) // without its options, fewer requests look signed
	signed, acceptedMs := webhook.LooksSigned(adapter, in.request), req.Node().Arrivals(s.ID).LastAtMs
	// Until a source has accepted a webhook, an unsigned one may be from a provider that was given no secret.
	stray := !signed && acceptedMs != 0
	req.api.refusals.note(s.PublicID, refusalReason(p.Kind, signed, in.outdated), req.ClusterMs(), acceptedMs, stray)
}

// refusalRows returns what this node and the others have refused of a source.
func (req *request) refusalRows(s *fsm.Source) []cluster.WebhookRefusals {
	return append(req.api.refusals.of(s.PublicID), req.memberReports().othersRefusals[s.PublicID]...)
}

// intakeOf says how a source's webhooks come in.
func (req *request) intakeOf(s *fsm.Source) types.SourceIntake {
	arrivals, nowMs := req.Node().Arrivals(s.ID), req.ClusterMs()
	out := types.SourceIntake{LastAcceptedAt: types.TimeOf(arrivals.LastAtMs), PayloadMismatches: arrivals.Mismatched}
	out.AwaitingReplay, out.OldestPayloadAt = req.Node().AwaitingEvents(s.ID).Count, types.TimeOf(arrivals.OldestPayloadAtMs)
	out.DedupeWarning = req.dedupeWarningOf(s)
	if s.Parent == "" {
		out.MixedVersions = req.Node().MixedVersions(s)
	}
	byReason, runs, run := make(map[string]types.Refusal), make(map[string]int64), types.Refusal{}
	for _, row := range req.refusalRows(s) {
		if nowMs-row.LastAtMs > refusalsKept.Milliseconds() {
			continue
		}
		r := byReason[row.Reason]
		byReason[row.Reason] = types.Refusal{
			Reason: row.Reason, Text: cmp.Or(refusalTexts[row.Reason], row.Reason), Count: r.Count + row.Count,
			FirstAt: earlier(r.FirstAt, row.FirstAtMs), LastAt: types.TimeOf(max(r.LastAt.UnixMilli(), row.LastAtMs)),
		}
		if row.RunSinceMs > arrivals.LastAtMs {
			runs[row.Reason] += row.Run
			run.Count, run.FirstAt = run.Count+row.Run, earlier(run.FirstAt, row.RunSinceMs)
		}
	}
	out.Refusals = slices.SortedFunc(maps.Values(byReason), func(a, b types.Refusal) int {
		return cmp.Or(b.LastAt.Compare(a.LastAt.Time), cmp.Compare(a.Reason, b.Reason))
	})
	if run.Count >= minRefusals && nowMs-arrivals.LastAtMs >= minSilence.Milliseconds() {
		most := slices.MaxFunc(out.Refusals, func(a, b types.Refusal) int { return cmp.Compare(runs[a.Reason], runs[b.Reason]) })
		run.Reason, run.Text, run.LastAt, out.Refusing = most.Reason, most.Text, out.Refusals[0].LastAt, &run
	}
	return out
}

// earlier returns the earlier of two times. The first may be zero.
func earlier(t types.Time, ms int64) types.Time {
	if t.IsZero() || ms < t.UnixMilli() {
		return types.TimeOf(ms)
	}
	return t
}
