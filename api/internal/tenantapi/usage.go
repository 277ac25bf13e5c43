package tenantapi

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// showUsage retrieves a tenant's usage.
func showUsage(ctx context.Context, req *request, in types.UsageQuery) (*types.Usage, error) {
	days, p := daysOf(&in, req.Date())
	if p != nil {
		return nil, p
	}
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	used := req.Node().UsageDays(t.ID, days.from, days.to)
	usage := &types.Usage{Month: *MonthOf(req.Node(), t.ID), Total: countsOf(used)}
	for i := range used {
		day := time.UnixMilli(used[i].Day.StartMs()).UTC().Format(time.DateOnly)
		usage.Days = append(usage.Days, types.DayUsage{Day: day, UsageCounts: countsOf(used[i : i+1])})
	}
	if in.Hours {
		for _, h := range req.Node().UsageHours(t.ID, req.Date().UnixMilli()) {
			at := types.Time{Time: time.UnixMilli(h.StartMs).UTC()}
			usage.Hours = append(usage.Hours, types.HourUsage{At: at, UsageCounts: countsBy(h.Count)})
		}
	}
	return usage, nil
}

// listUsage lists the usage of all tenants.
func listUsage(ctx context.Context, req *request, in types.UsageQuery) (*types.UsageList, error) {
	days, p := daysOf(&in, req.Date())
	if p != nil {
		return nil, p
	}
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	var list types.UsageList
	for _, t := range req.Node().Directory().Tenants() {
		total := countsOf(req.Node().UsageDays(t.ID, days.from, days.to))
		stored := req.Node().Usage(t.ID).StoredBytes
		list.Tenants = append(list.Tenants, types.TenantUsage{ID: t.PublicID, Slug: t.Slug, Total: total, StoredBytes: &stored})
	}
	return &list, nil
}

// dayRange is a range of UTC days, both ends included.
type dayRange struct{ from, to fsm.Day }

func daysOf(in *types.UsageQuery, now time.Time) (dayRange, *problem.Problem) {
	to := dayOr(in.To, now.UTC())
	from := dayOr(in.From, to.AddDate(0, 0, 1-to.Day()))
	r := dayRange{fsm.DayOf(from.UnixMilli()), fsm.DayOf(to.UnixMilli())}
	switch {
	case r.from > r.to:
		return r, problem.InvalidField.New("from must not be later than to")
	case r.to-r.from >= fsm.MaxUsageDays:
		return r, problem.InvalidField.New("from and to must not span more than %d days", fsm.MaxUsageDays)
	}
	return r, nil
}

// dayOr parses a date from a request. If the request has no date, dayOr returns the parameter `absent`. The request's
// decoder has already refused invalid dates.
func dayOr(text string, absent time.Time) time.Time {
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return t
	}
	return absent
}

// countsOf adds the days up.
func countsOf(days []fsm.DayUsage) types.UsageCounts {
	return countsBy(func(m fsm.Meter) (n int64) {
		for i := range days {
			n += days[i].Count(m)
		}
		return n
	})
}

func countsBy(sum func(fsm.Meter) int64) types.UsageCounts {
	return types.UsageCounts{
		Claims:           sum(fsm.MeterClaims),
		Replays:          sum(fsm.MeterReplays),
		Conflicts:        sum(fsm.MeterConflicts),
		Rejected:         sum(fsm.MeterRejected),
		Events:           sum(fsm.MeterEvents),
		Duplicates:       sum(fsm.MeterDuplicates),
		Deliveries:       sum(fsm.MeterDeliveries),
		DeliveryFailures: sum(fsm.MeterDeliveryFailures),
	}
}

// MonthOf returns a tenant's usage in the current month, which is the usage that counts against the tenant's limits.
func MonthOf(n Node, id fsm.TenantID) *types.MonthUsage {
	dir := n.Directory()
	u := n.Usage(id)
	t := dir.Tenant(id)
	month := &types.MonthUsage{
		Month:            u.Month,
		Claims:           u.Claims,
		Limit:            dir.MonthlyClaims(t),
		Events:           u.Events,
		EventLimit:       dir.PlanOf(t).MonthlyEvents,
		StoredBytes:      u.StoredBytes,
		ReclaimableBytes: u.ReclaimableBytes,
		StoredBytesLimit: dir.PlanOf(t).MaxStoredBytes,
	}
	if start, err := time.Parse("2006-01", u.Month); err == nil {
		month.ResetsAt = types.Time{Time: start.AddDate(0, 1, 0)}
	}
	return month
}
