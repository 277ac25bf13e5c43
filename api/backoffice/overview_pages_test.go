package backoffice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
)

func TestOverviewPeriods(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	use := func(day, hour int, replays, duplicates int64) {
		n.NowMs = time.Date(2026, 12, day, hour, 30, 0, 0, time.UTC).UnixMilli()
		n.Apply(fsm.RecordUsage{Counts: []fsm.TenantCount{
			{Tenant: 1, Meter: fsm.MeterReplays, Count: replays}, {Tenant: 1, Meter: fsm.MeterDuplicates, Count: duplicates},
		}})
	}
	want := func(query string, bars int, texts ...string) {
		t.Helper()
		b := apitest.SignedIn(t, s, key)
		w := b.Send("GET", "/backoffice/t/demo"+query, nil)
		b.Want(w, 200, texts...)
		if got := strings.Count(w.Body.String(), `<g class="day">`); got != bars {
			t.Errorf("%s: %d bars, want %d", query, got, bars)
		}
	}
	use(-1, 9, 1, 1)
	want("?period=24h", 24, "2 duplicates stopped in the last 24 hours.")

	use(31, 9, 1, 2)
	use(31, 11, 10, 20)
	want("", 24, "33 duplicates stopped in the last 24 hours.", `<td>09:00</td><td class="num">0</td><td class="num">3</td>`, "?period=30d")
	use(31+3, 11, 100, 200)
	want("", 7, "333 duplicates stopped in the last 7 days.")
	use(31+12, 11, 1000, 2000)
	want("", 30, "3,300 duplicates stopped in January.", "since 1 January")
	want("?period=30d", 30, "3,333 duplicates stopped in the last 30 days.")
	want("?period=7d", 7, "3,000 duplicates stopped in the last 7 days.")
	want("?period=unknown", 30, "in January.")
}

func TestOverviewReportsRejections(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	b := apitest.SignedIn(t, s, key)
	for _, step := range []struct {
		meter fsm.Meter
		count int64
		want  string
	}{
		{fsm.MeterClaims, 5, "Make retries safe with two API calls."},
		{fsm.MeterRejected, 1, "1 claim or event rejected in the last 24 hours."},
		{fsm.MeterRejected, 54, "55 claims or events rejected in the last 24 hours."},
		{fsm.MeterReplays, 2, "55 claims or events rejected and 2 duplicates stopped in the last 24 hours."},
	} {
		n.Apply(fsm.RecordUsage{Counts: []fsm.TenantCount{{Tenant: 1, Meter: step.meter, Count: step.count}}})
		b.Want(b.Send("GET", "/backoffice/t/demo", nil), 200, step.want)
	}
}

// TestPlanWarningLinksToThePlan uses up a limit with so few claims that the tenant could pass for a newcomer.
func TestPlanWarningLinksToThePlan(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	admin := apitest.SignedIn(t, s, fakenode.AdminToken)
	n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "tiny", MonthlyClaims: 5}})
	admin.Submit("/backoffice/tenant/demo/plan?plan=tiny", "", 200)

	b := apitest.SignedIn(t, s, key)
	for _, step := range []struct {
		claims int64
		want   []string
	}{
		{3, []string{"Make retries safe with two API calls."}},
		{1, []string{`/demo#plan"`, `id="plan"`, "80 %"}},
		{1, []string{`/demo#plan"`, `id="plan"`, "100 %"}},
	} {
		n.Apply(fsm.RecordUsage{Counts: []fsm.TenantCount{{Tenant: 1, Meter: fsm.MeterClaims, Count: step.claims}}})
		b.Want(b.Send("GET", "/backoffice/t/demo", nil), 200, step.want...)
	}
}
