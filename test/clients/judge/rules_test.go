package judge

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func sec(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// The lock of process a has the fence 1, and that of b the fence 2. Each process makes one call, which has its name.
func on(process string, at float64, k kind) event {
	return event{at: sec(at), kind: k, process: process, call: process, fence: map[string]uint64{"a": 1, "b": 2}[process]}
}

func lease(process string, at float64, k kind, length float64) event {
	e := on(process, at, k)
	e.asked, e.lease = e.at-10*time.Millisecond, sec(length)
	return e
}

func receipt(of string) event { return event{at: sec(90), kind: returned, detail: of} }

func during(name, process string, from, to float64) spans {
	return spans{{name, process, sec(from), sec(to)}}
}

// ticking returns what the judge notes of a machine on which each of its ticks takes so long.
func ticking(each time.Duration) (all spans) {
	for at := sec(0); at < sec(100); at += each {
		if s, late := lateTick(at, at+each); late {
			all = append(all, s)
		}
	}
	return all
}

func TestRulesForKeys(t *testing.T) {
	grant, longGrant := lease("a", 1, granted, 2), lease("a", 1, granted, 20)
	once := func(state string, events ...event) story {
		return story{atMostOnce: true, state: state, events: append([]event{on("a", 0.9, called)}, events...)}
	}
	reconciled := func(events ...event) story { return story{state: "completed", events: events} }
	takeover := []event{lease("b", 4, granted, 2), on("b", 4.1, reconciling), on("b", 4.2, began), on("b", 4.3, charged), receipt("b")}
	taken := func(events ...event) story { return reconciled(slices.Concat(events, takeover)...) }
	proxied := func(s story) story { s.proxied = true; return s }
	whole := reply{status: 201, name: "café", body: "all"}
	notKept := reply{status: 500, name: `""`, omitted: true, code: "value_not_kept"}
	replay := func(isTooLarge bool, got reply) story {
		return story{atMostOnce: true, state: "absent", whole: whole, isTooLarge: isTooLarge, events: []event{{kind: replayed, reply: got}}}
	}
	long := func(events ...event) story {
		return story{repeatable: true, long: true, events: append(events, grant, on("a", 1.1, began), on("a", 4, charged), receipt("a"))}
	}
	failing := func(events ...event) story {
		s := taken(append(events, grant, on("a", 1.1, began), on("a", 1.2, declined), on("a", 1.4, failed))...)
		s.repeatable = true
		return s
	}
	insisting := func(events ...event) story {
		return story{paidWithin: sec(12), events: append(events, on("", 20, insists))}
	}
	receiptAt := func(at float64) event { return event{at: sec(at), kind: returned, detail: "b"} }
	unsaved := once("lapsed", longGrant, on("a", 1.1, began), on("a", 1.2, charged), on("a", 1.3, finished))
	for _, c := range []struct {
		name  string
		story story
		spans spans
		want  []int
	}{
		{"work in the lease", once("lapsed", grant, on("a", 2.9, began)), nil, nil},
		{"work after it", once("lapsed", grant, on("a", 3.1, began)), nil, []int{1}},
		{"reconcile after it", once("absent", grant, on("a", 3.1, reconciling)), nil, []int{1}},
		{"work after a renewal", once("lapsed", grant, lease("a", 5, renewed, 2), on("a", 6, began)), nil, nil},
		{"work before the renewal", once("lapsed", grant, on("a", 4, began), lease("a", 5, renewed, 2)), nil, []int{1}},
		{"work under another's lease", once("lapsed", grant, on("b", 2, began)), nil, []int{1}},
		{"work after a release", once("absent", grant, on("a", 1.5, released), on("a", 2, began)), nil, []int{1}},
		{"a pause after the grant", once("lapsed", grant, on("a", 5, began)), during(paused, "a", 1.1, 5), nil},
		{"a pause before the grant", once("lapsed", grant, on("a", 5, began)), during(paused, "a", 0.9, 5), []int{1}},
		{"a pause of another", once("lapsed", grant, on("a", 5, began)), during(paused, "b", 1.1, 5), []int{1}},
		{"a stall of the machine", once("lapsed", grant, on("a", 5, began)), during(stalled, "", 0.9, 5), nil},
		{"lags of the machine", once("lapsed", grant, on("a", 5, began)), ticking(sec(0.3)), []int{1}},
		{"a blocked thread", once("lapsed", grant, on("a", 5, began)), during("blocked", "a", 1.1, 5), []int{1}},

		{"a takeover that charges first", taken(grant), nil, nil},
		{"a charge that reconcile ignores", taken(grant, on("a", 1.1, began), on("a", 1.2, charged)), nil, []int{2}},
		{"a bank call that outlives the lease", taken(grant, on("a", 1.1, began), on("a", 5, charged)), nil, nil},
		{"a lease cut short", taken(longGrant, on("a", 1.1, began), lease("a", 2, renewed, 1), on("a", 5, charged)), nil, []int{2}},
		{"a charge without a lease", taken(grant, on("a", 5, began), on("a", 5.1, charged)), nil, []int{1, 2}},
		{"at most once has no excuse", once("completed", append(takeover, grant, on("a", 1.1, began), on("a", 5, charged))...), nil, []int{2}},
		{"an order that stays unpaid", reconciled(grant, on("a", 1.1, began), on("a", 1.2, declined)), nil, []int{2}},
		{"a receipt without a charge", reconciled(grant, receipt("a")), nil, []int{2}},

		{"a withdrawn claim", once("absent", grant), nil, nil},
		{"a stranded claim", once("lapsed", grant), nil, []int{3}},
		{"its process died", once("lapsed", grant), during(killed, "a", 2, 3), nil},
		{"its process had died before", once("lapsed", grant), during(killed, "a", 0, 0.5), []int{3}},
		{"its process was paused", once("lapsed", grant), during(paused, "a", 1.1, 5), []int{3}},
		{"its proxy was paused", proxied(once("lapsed", grant)), during(paused, "a", 1.1, 5), nil},
		{"a release that was given up", once("locked", grant, on("a", 1.1, began), on("a", 1.2, releasing)), nil, []int{3}},

		{"a lost result", unsaved, during("429", "a", 1, 2), []int{4}},
		{"a lost result on a machine that lags", unsaved, ticking(sec(0.3)), []int{4}},
		{"no calm in the lease", unsaved, during("429", "a", 1, 19), nil},
		{"a slow recovery", unsaved, append(during("429", "a", 1, 12), during(recovering, "a", 12, 19)...), nil},
		{"death before the save", unsaved, during(killed, "a", 2, 3), nil},
		{"a result that only reconcile saved", taken(longGrant, on("a", 1.3, finished), on("b", 4.4, saved)), nil, []int{4}},
		{"a save that came too late", taken(longGrant, on("a", 1.3, finished), on("a", 30, superseded)), nil, nil},

		{"a holder that renews", long(lease("a", 1.7, renewed, 2), lease("a", 2.4, renewed, 2)), nil, nil},
		{"a holder that never renews", long(), nil, []int{7}},
		{"a holder that renews once", long(lease("a", 1.7, renewed, 2)), nil, []int{7}},
		{"a holder that renews too late", long(lease("a", 3.5, renewed, 2)), nil, []int{7}},
		{"a holder that cannot renew", long(), during("429", "a", 1.5, 3), nil},
		{"a failure that releases", failing(on("a", 1.3, releasing)), nil, nil},
		{"a failure that keeps its lock", failing(), nil, []int{8}},
		{"a failure in a fault", failing(), during(killed, "a", 1.3, 2), nil},
		{"plain once may charge again", failing(on("a", 1.3, releasing), on("a", 2, charged)), nil, nil},
		{"but has one receipt", failing(on("a", 1.3, releasing), on("a", 2, charged), receipt("a")), nil, []int{2}},

		{"a receipt soon after the faults", insisting(on("b", 30, charged), receiptAt(30)), nil, nil},
		{"a late receipt", insisting(on("b", 33, charged), receiptAt(33)), nil, []int{9}},
		{"a late receipt on a stalled machine", insisting(on("b", 33, charged), receiptAt(33)), during(stalled, "", 21, 25), nil},
		{"no receipt", insisting(), nil, []int{2, 9}},

		{"a whole replay", replay(false, whole), nil, nil},
		{"half a replay", replay(false, reply{status: 201, name: "café", body: "half"}), nil, []int{5}},
		{"a body that was too large", replay(true, notKept), nil, nil},
		{"an empty success in its place", replay(true, reply{status: 201, name: "café", omitted: true}), nil, []int{5}},
		{"a problem with the saved headers", replay(true, reply{status: 500, name: "café", omitted: true, code: notKept.code}), nil, []int{5}},
		{"a needless omission", replay(false, notKept), nil, []int{5}},
		{"a changed header", replay(false, reply{status: 201, name: "caf?", body: "all"}), nil, []int{5}},
		{"a job that was cut off", story{atMostOnce: true, state: "absent", mustFinish: true, events: []event{{kind: cut}}}, nil, []int{5}},
	} {
		sortEvents(c.story.events)
		h := history{stories: []story{c.story}, spans: c.spans, end: sec(100)}
		var got []int
		for _, v := range h.violations() {
			got = append(got, v.rule)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: broke the rules %v, want %v:\n%s", c.name, got, c.want, h.tell(c.story))
		}
	}
}

func TestRuleOfRecovery(t *testing.T) {
	late := during(recovering, "a", 10, 25)
	for _, c := range []struct {
		name  string
		spans spans
		load  load
		want  int
	}{
		{"within seconds", during(recovering, "a", 10, 15), load{"a", 5, 30, 100}, 0},
		{"too late", late, load{}, 1},
		{"never", spans{{recovering, "a", sec(10), forever}}, load{}, 1},
		{"late, in an outage", append(during("no leader", "", 12, 20), late...), load{}, 0},
		{"late, in another's fault", append(during("429", "b", 12, 20), late...), load{}, 1},
		{"late, on a machine that lags and never stalls", append(ticking(sec(0.3)), late...), load{}, 0},
		{"late, on a machine that keeps time", append(ticking(sec(0.06)), late...), load{}, 1},
		{"never, on a machine that lags", append(ticking(sec(0.3)), span{recovering, "a", sec(10), forever}), load{}, 1},
		{"too many connections", nil, load{"a", 5, 200, 10}, 1},
		{"too many dials", nil, load{"a", 5, 10, 1000}, 1},
	} {
		if got := recovers(history{spans: c.spans, loads: []load{c.load}, end: sec(100)}); len(got) != c.want {
			t.Errorf("%s: got %q, want %d violations", c.name, got, c.want)
		}
	}
}

func TestTriedEnough(t *testing.T) {
	for _, c := range []struct {
		name  string
		try   int
		spans spans
		want  bool
	}{
		{"all tries in calm time", tries, nil, true},
		{"a try is left", tries - 1, nil, false},
		{"all tries in an outage", tries, during("no leader", "", 1, 11), false},
		{"all tries on a machine that lags", tries, ticking(sec(0.3)), false},
	} {
		if got := c.spans.triedEnough(c.try, 0, sec(12)); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestTell(t *testing.T) {
	refused := func(at float64) event { return event{at: sec(at), kind: noted, process: "a", detail: "save: 429"} }
	h := history{spans: slices.Concat(during("resets", "a", 1.5, 2), during("other", "b", 1, 2), during("later", "a", 50, 51)), end: sec(100)}
	got := h.tell(story{state: "lapsed", events: []event{lease("a", 1, granted, 2), refused(3), refused(4), refused(5)}})
	want := "1.000 a granted a fence 1 lease 2s, asked at 0.990 1.500 a -- resets until 2.000 " +
		"5.000 a noted save: 429 (the last of 3) the final record is lapsed"
	if strings.Join(strings.Fields(got), " ") != want {
		t.Errorf("got:\n%s\nwant: %s", got, want)
	}
}
