package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// newRoomGateway returns a gateway at level 5 whose tenant has a plan with these limits.
func newRoomGateway(t *testing.T, limits string) *gateway {
	g := newSmallGateway(t)
	if w := call(t, g.s, "PUT", "/v1/admin/plans/small", "{"+limits+"}", asAdmin); w.Code != 200 || !strings.Contains(w.Body.String(), limits) {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	return g
}

// arrive lets events of 10,000 bytes arrive, one a second.
func (g *gateway) arrive(source fsm.SourceID, n int) {
	for range n {
		id := fmt.Sprintf("%08d", g.n.index)
		g.n.apply(fsm.AcceptEvent{Tenant: 1, Source: source, Nonce: 1, ProviderID: id, Payload: make([]byte, 10_000-512-len(id))})
		g.n.nowMs += 1_000
	}
}

func (g *gateway) room(t *testing.T) string {
	t.Helper()
	var s types.Source
	w := call(t, g.s, "GET", "/v1/sources/"+g.n.Directory().SourceByID(1).PublicID, "", asTenant(g.key))
	if err := json.Unmarshal(w.Body.Bytes(), &s); err != nil || w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	text, _ := json.Marshal(s.Room)
	return string(text)
}

func TestRoomOfASource(t *testing.T) {
	t.Parallel()
	for limits, want := range map[string]string{
		``:                        `{"events":4999900,"bytes":1073741824,"lastsSeconds":107374,"disk":true}`,
		`"maxEvents":1000`:        `{"events":900,"bytes":1073741824,"lastsSeconds":900}`,
		`"maxEventBytes":3000000`: `{"events":4999900,"bytes":2000000,"lastsSeconds":200}`,
	} {
		g := newRoomGateway(t, limits)
		if g.arrive(1, 30); strings.Contains(g.room(t), "lasts") {
			t.Errorf("%s: half a minute gives %s", limits, g.room(t))
		}
		if g.arrive(1, 70); g.room(t) != want {
			t.Errorf("%s: %s, want %s", limits, g.room(t), want)
		}
		if g.n.nowMs += 3_600_000; strings.Contains(g.room(t), "lasts") {
			t.Errorf("%s: an hour without events gives %s", limits, g.room(t))
		}
	}
	if got := newGateway(t, nil).room(t); got != "null" {
		t.Errorf("below level 5: %s", got)
	}
}

func TestRoomShrinksWithOtherSources(t *testing.T) {
	t.Parallel()
	g := newRoomGateway(t, `"maxEvents":960`)
	other := g.addSource(t, fsm.Source{Provider: "stripe", Name: "eu"}, testSecret)
	for range 60 {
		g.arrive(other.ID, 1)
		g.n.nowMs -= 1_000
		g.arrive(1, 1)
	}
	// After 324 more seconds each has 384 events, which is two thirds of what the other leaves.
	if got := g.room(t); !strings.Contains(got, `"events":540,`) || !strings.Contains(got, `"lastsSeconds":324}`) {
		t.Error(got)
	}
}

func TestAFullRoomWarnsAndNamesThePlansLimits(t *testing.T) {
	t.Parallel()
	g := newRoomGateway(t, `"maxEvents":10,"maxEventBytes":500000`)
	g.arrive(1, 8)
	if w := call(t, g.s, "GET", "/v1/warnings", "", asTenant(g.key)); !strings.Contains(w.Body.String(), "80 % of the room for undelivered events") {
		t.Error(w.Body)
	}
	g.arrive(1, 2)
	if doc := wantProblem(t, g.post(t, stripeRoute, stripeEvent("evt_1", "x")), problem.EventsFull); !strings.Contains(doc, "10 events or 500000 bytes") {
		t.Error(doc)
	}
}

func TestLimitsOfEventsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	g := newGateway(t, nil)
	if doc := wantProblem(t, call(t, g.s, "PUT", "/v1/admin/plans/p", `{"maxEvents":1}`, asAdmin), problem.UpgradePending); !strings.Contains(doc, "maxEvents") {
		t.Error(doc)
	}
	if w := call(t, g.s, "PUT", "/v1/admin/plans/p", `{"maxEvents":0,"monthlyEvents":1}`, asAdmin); w.Code != 201 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
