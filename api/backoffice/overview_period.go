package backoffice

import (
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// period is a time range that the Overview can show.
type period struct {
	key   string // its value in the URL
	name  string // its name in the menu
	words string // its name within a sentence
	steps []usageStep
	// past is how many elements at the start of steps lie before the period. They are drawn for comparison, but are left out
	// of the totals.
	past int

	unit                string
	layout, sinceLayout string // time layouts for a step's label, and for the start of the period
	nameEvery           int    // the number of steps between two labels on the axis
}

// usageStep is the usage of a day or an hour.
type usageStep struct {
	at time.Time
	types.UsageCounts
}

// daysOf returns the usage of n consecutive days, including days without usage.
func daysOf(u *types.Usage, from time.Time, n int) []usageStep {
	counts := make(map[string]types.UsageCounts)
	for _, d := range u.Days {
		counts[d.Day] = d.UsageCounts
	}
	days := make([]usageStep, n)
	for i := range days {
		at := from.AddDate(0, 0, i)
		days[i] = usageStep{at, counts[at.Format(time.DateOnly)]}
	}
	return days
}

// periodsOf returns the periods, the shortest first and the month last. u must include the hours, and the last
// element of days must be today.
func periodsOf(u *types.Usage, days []usageStep, zone *time.Location) []*period {
	hourly := &period{
		key: "24h", name: "Last 24 hours", words: "the last 24 hours", layout: "15:04", sinceLayout: "2 Jan, 15:04", nameEvery: 4,
		unit: "Hour (" + u.Hours[len(u.Hours)-1].At.In(zone).Format("MST") + ")",
	}
	for _, h := range u.Hours {
		hourly.steps = append(hourly.steps, usageStep{h.At.In(zone), h.UsageCounts})
	}
	daily := func(key, name, words string, shown, counted, nameEvery int) *period {
		return &period{
			key: key, name: name, words: words, steps: days[len(days)-shown:], past: shown - counted,
			unit: "Day (UTC)", layout: "2 Jan", sinceLayout: "2 January", nameEvery: nameEvery,
		}
	}
	today := days[len(days)-1].at
	return []*period{
		hourly,
		daily("7d", "Last 7 days", "the last 7 days", 7, 7, 1),
		daily("30d", "Last 30 days", "the last 30 days", 30, 30, 7),
		daily("month", "This month", today.Month().String(), len(days), today.Day(), 7),
	}
}

// choosePeriod returns the period with the given key. The default is the month. But if the last day or week contains all
// usage, the default is that period, because a new tenant's month would be nearly empty.
func choosePeriod(all []*period, key string, total *types.UsageCounts) *period {
	if i := slices.IndexFunc(all, func(p *period) bool { return p.key == key }); i >= 0 {
		return all[i]
	}
	for _, p := range all {
		sum := p.total()
		hasAllUsage := sum.Claims >= total.Claims && sum.Replays >= total.Replays && sum.Events >= total.Events &&
			sum.Rejected >= total.Rejected
		if len(p.steps) < overviewDays && hasAllUsage {
			return p
		}
	}
	return all[len(all)-1]
}

func (p *period) total() (sum types.UsageCounts) {
	for _, s := range p.steps[p.past:] {
		sum.Claims += s.Claims
		sum.Replays += s.Replays
		sum.Conflicts += s.Conflicts
		sum.Rejected += s.Rejected
		sum.Events += s.Events
		sum.Duplicates += s.Duplicates
		sum.Deliveries += s.Deliveries
		sum.DeliveryFailures += s.DeliveryFailures
	}
	return sum
}
