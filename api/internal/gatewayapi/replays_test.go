package gatewayapi_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// fail makes a source accept count events, and lets the delivery of each fail.
func fail(n *apitest.EventNode, s *fsm.Source, count int) {
	for i := range count {
		n.Report(n.Accept(s, fmt.Sprintf("f%d", i), "failing"), fsm.Attempt{StatusCode: 500}, fsm.DeliveryFailed)
	}
}

// deliverAndDropPayload reports that the first attempt of an event has succeeded, and that its payload is not kept.
func deliverAndDropPayload(n *apitest.EventNode, providerID string) {
	n.Apply(fsm.ReportAttempt{Tenant: 1, Event: n.Events[providerID].ID, Number: 1, Result: fsm.DeliverySucceeded, SetPayload: true})
}

func TestReplayEvents(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`{}`:              `"matched":1,"replayed":1,"dryRun":false`,
		`{"dryRun":true}`: `"matched":1,"replayed":0,"dryRun":true`,
		`{"status":"delivery_failed","provider":"github","source":"ci","type":"push"}`: `"matched":1,"replayed":1,"dryRun":false`,
		`{"provider":"stripe"}`:                             `"matched":0,"replayed":0,"dryRun":false`,
		`{"status":"processed"}`:                            `"matched":1,"replayed":1,"dryRun":false`,
		`{"status":"held"}`:                                 `"matched":0,"replayed":0,"dryRun":false,"passedOver":1`, // it waits for its source
		`{"status":"ignored"}`:                              `"matched":0,"replayed":0,"dryRun":false,"passedOver":1`, // no destination takes it
		`{"from":"2026-11-20T12:00:04Z"}`:                   `"matched":0,"replayed":0,"dryRun":false`,
		`{"from":"2026-11-20","to":"2026-11-20","limit":1}`: `"matched":1,"replayed":1,"dryRun":false`,
	} {
		for i := range 2 {
			n := apitest.NewEventNode(t)
			who := asWhom(n)[i]
			apitest.WantBody(t, apitest.Call(t, n.Server, "POST", who.path+"/replays", body, who.credentials), 200, `{"ok":true,`+want+`}`)
			again := apitest.Call(t, n.Server, "POST", who.path+"/replays", body, who.credentials)
			matchesAgain := again.Body.String() == `{"ok":true,`+want+`}` && strings.Contains(want, `"matched":1`)
			if dry := strings.Contains(body, "dryRun"); matchesAgain != dry {
				t.Errorf("repeating %s gave %s; it matches the same event again = %t, want %t", body, again.Body, matchesAgain, dry)
			}
		}
	}
}

func TestReplayCountsEventsWithoutAPayload(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	deliverAndDropPayload(n, "s2")
	w := apitest.Call(t, n.Server, "POST", "/v1/replays", `{"status":"processed"}`, apitest.AsTenant(n.Key))
	apitest.WantBody(t, w, 200, `{"ok":true,"matched":1,"replayed":1,"dryRun":false,"passedOver":1,"withoutPayload":1}`)
}

// TestReplayManyEvents: several log entries replay them, the oldest first, with the same nonce.
func TestReplayManyEvents(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	s := n.Directory().Source(1, "src_s")
	fail(n, s, 1_200)
	replay := func(body string) string {
		t.Helper()
		w := apitest.Call(t, n.Server, "POST", "/v1/replays", body, apitest.AsTenant(n.Key))
		apitest.MustHaveStatus(t, "replay "+body, w, 200)
		return regexp.MustCompile(`,"nextCursor":"[^"]+"`).ReplaceAllString(w.Body.String(), "")
	}
	assert.Equal(t, "response to the dry run", replay(`{"type":"failing","limit":1199,"dryRun":true}`),
		`{"ok":true,"matched":1199,"replayed":0,"dryRun":true,"more":true}`)
	assert.Equal(t, "response to the first replay", replay(`{"type":"failing","limit":100}`),
		`{"ok":true,"matched":100,"replayed":100,"dryRun":false,"more":true}`)
	before := len(n.Proposed())
	assert.Equal(t, "response to the second replay", replay(`{"type":"failing","limit":1100}`),
		`{"ok":true,"matched":1100,"replayed":1100,"dryRun":false}`)
	var sizes []int
	nonces := make(map[string]bool)
	last := uint64(0)
	for _, c := range n.Proposed()[before:] {
		cmd := c.Command.(fsm.Audited).Command.(fsm.ReplayEvents)
		sizes = append(sizes, len(cmd.Events))
		nonces[cmd.Nonce] = true
		for _, id := range cmd.Events {
			if id.Seq <= last {
				t.Fatalf("event %d is replayed after event %d, want the oldest first", id.Seq, last)
			}
			last = id.Seq
		}
	}
	assert.Equal(t, "events in each command", fmt.Sprint(sizes), "[500 500 100]")
	assert.Equal(t, "number of nonces", len(nonces), 1)
}

// TestReplayBreaksOff: once some events are replayed, an error never says that nothing was changed, and never redirects the client.
func TestReplayBreaksOff(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, err := range []error{cluster.ErrNotLeader, cluster.ErrOutcomeUnknown, cluster.ErrBusy, cluster.ErrUnavailable} {
		n := apitest.NewEventNode(t)
		fail(n, n.Directory().Source(1, "src_s"), 600)
		n.Failure = []error{nil, nil, nil, nil, err} // catching up, two listings and the first command succeed
		doc := apitest.WantProblem(t, apitest.Call(t, n.Server, "POST", "/v1/replays", `{"type":"failing"}`, apitest.AsTenant(n.Key)), problem.OutcomeUnknown)
		assert.Contains(t, fmt.Sprintf("problem after %q", err), doc, "at least 500 of 600 events were replayed")
		apitest.WantBody(t, apitest.Call(t, n.Server, "POST", "/v1/replays", `{"type":"failing"}`, apitest.AsTenant(n.Key)), 200,
			`{"ok":true,"matched":100,"replayed":100,"dryRun":false}`)
	}
}

func TestReplayEventsRefuses(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	for body, kind := range map[string]*problem.Kind{
		``: problem.InvalidJSON, `[]`: problem.InvalidJSON, `null`: problem.InvalidJSON, `{`: problem.InvalidJSON, `{"dryRun":true,"dryRun":true}`: problem.InvalidJSON,
		`{"dryrun":true}`: problem.UnknownField, `{"dry_run":true}`: problem.UnknownField, `{"events":[]}`: problem.UnknownField,
		`{"dryRun":"true"}`: problem.InvalidField, `{"dryRun":1}`: problem.InvalidField,
		`{"status":"cached"}`: problem.InvalidField, `{"status":"all"}`: problem.InvalidField, `{"status":""}`: problem.InvalidField,
		`{"limit":0}`: problem.InvalidField, `{"limit":10001}`: problem.InvalidField, `{"limit":"1"}`: problem.InvalidField, `{"limit":1.5}`: problem.InvalidField,
		`{"from":"x"}`: problem.InvalidField, `{"from":"2026-11-21","to":"2026-11-20"}`: problem.InvalidField, `{"to":20261120}`: problem.InvalidField,
		`{"provider":"` + strings.Repeat("x", fsm.MaxSlugBytes+1) + `"}`: problem.InvalidField,
		`{"type":"a\u0000"}`: problem.InvalidField,
	} {
		for _, who := range asWhom(n) {
			apitest.WantProblem(t, apitest.Call(t, n.Server, "POST", who.path+"/replays", body, who.credentials), kind)
		}
	}
	apitest.WantProblem(t, apitest.Call(t, n.Server, "POST", "/v1/admin/tenants/nosuch/replays", "{}", apitest.AsAdmin), problem.UnknownTenant)
	if len(n.Proposed()) != 0 {
		t.Errorf("proposed commands = %+v, want none", n.Proposed())
	}
}
