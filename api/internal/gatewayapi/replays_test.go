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
	"github.com/syllecta/syllecta/test/testcluster"
)

// fail has a source accept so many events whose delivery fails.
func fail(n *apitest.EventNode, s *fsm.Source, count int) {
	for i := range count {
		n.Report(n.Accept(s, fmt.Sprintf("f%d", i), "failing"), fsm.Attempt{StatusCode: 500}, fsm.DeliveryFailed)
	}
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
		`{"status":"ignored"}`:                              `"matched":0,"replayed":0,"dryRun":false,"passedOver":1,"withoutPayload":1`,
		`{"from":"2026-11-20T12:00:04Z"}`:                   `"matched":0,"replayed":0,"dryRun":false`,
		`{"from":"2026-11-20","to":"2026-11-20","limit":1}`: `"matched":1,"replayed":1,"dryRun":false`,
	} {
		for i := range 2 {
			n := apitest.NewEventNode(t)
			who := asWhom(n)[i]
			apitest.WantBody(t, apitest.Call(t, n.Server, "POST", who.path+"/replays", body, who.credentials), 200, `{"ok":true,`+want+`}`)
			again := apitest.Call(t, n.Server, "POST", who.path+"/replays", body, who.credentials)
			if dry := strings.Contains(body, "dryRun"); dry != (again.Body.String() == `{"ok":true,`+want+`}` && strings.Contains(want, `"matched":1`)) {
				t.Errorf("%s again: %s", body, again.Body)
			}
		}
	}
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
		if w.Code != 200 {
			t.Fatalf("%s: %d %s", body, w.Code, w.Body)
		}
		return regexp.MustCompile(`,"nextCursor":"[^"]+"`).ReplaceAllString(w.Body.String(), "")
	}
	if got := replay(`{"type":"failing","limit":1199,"dryRun":true}`); got != `{"ok":true,"matched":1199,"replayed":0,"dryRun":true,"more":true}` {
		t.Error(got)
	}
	if got := replay(`{"type":"failing","limit":100}`); got != `{"ok":true,"matched":100,"replayed":100,"dryRun":false,"more":true}` {
		t.Error(got)
	}
	before := len(n.Proposed())
	if got := replay(`{"type":"failing","limit":1100}`); got != `{"ok":true,"matched":1100,"replayed":1100,"dryRun":false}` {
		t.Error(got)
	}
	var sizes []int
	nonces := make(map[string]bool)
	last := uint64(0)
	for _, c := range n.Proposed()[before:] {
		cmd := c.Command.(fsm.Audited).Command.(fsm.ReplayEvents)
		sizes, nonces[cmd.Nonce] = append(sizes, len(cmd.Events)), true
		for _, id := range cmd.Events {
			if id.Seq <= last {
				t.Fatalf("%d comes after %d", id.Seq, last)
			}
			last = id.Seq
		}
	}
	if fmt.Sprint(sizes) != "[500 500 100]" || len(nonces) != 1 {
		t.Errorf("parts of %v under %d nonces", sizes, len(nonces))
	}
}

// TestReplayBreaksOff: once some events are replayed, an error never says that nothing was changed, and never redirects the client.
func TestReplayBreaksOff(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, err := range []error{cluster.ErrNotLeader, cluster.ErrOutcomeUnknown, cluster.ErrBusy, cluster.ErrUnavailable} {
		n := apitest.NewEventNode(t)
		fail(n, n.Directory().Source(1, "src_s"), 600)
		n.Failure = []error{nil, nil, nil, nil, err} // to catch up, two lists and a part go well
		doc := apitest.WantProblem(t, apitest.Call(t, n.Server, "POST", "/v1/replays", `{"type":"failing"}`, apitest.AsTenant(n.Key)), problem.OutcomeUnknown)
		if !strings.Contains(doc, "500 of 600 events are replayed, perhaps more") {
			t.Error(doc)
		}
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
		t.Errorf("%+v", n.Proposed())
	}
}
