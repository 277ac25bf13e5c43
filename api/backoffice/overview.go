package backoffice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// overviewDays is the minimum number of days in the Overview's chart of the month.
const overviewDays = 30

// overviewPage shows whether a tenant's calls work, and how much of its plan is used.
type overviewPage struct {
	Says string
	// Rejected is set if claims or events were rejected in the selected period.
	Rejected bool
	// First is set while the tenant has hardly used the API: no replays, no events, no rejections, no nearly used limit,
	// and fewer than ten claims, none of which has blocked its key. The page then shows a tutorial instead of the chart.
	First *firstSteps
	// Period is the name of the selected period. Unit is the heading of the table's first column.
	Period, Unit string
	Periods      []choice
	Measures     []measure
	Days         []chartDay
	Peaks        []chartText
	Plan         string
	Limits       []limitUse
	ResetsAt     time.Time
}

// firstSteps is the tutorial for a new tenant. Claimed is set once the tenant has made a claim.
type firstSteps struct {
	Server       string
	Claimed      bool
	MayAddSource bool
}

// overview shows GET /v1/usage.
func overview(ctx context.Context, v *visit) (page, error) {
	now := v.b.cfg.Now().UTC()
	today := now.Truncate(24 * time.Hour)
	span := max(overviewDays, today.Day()) // a month can have 31 days
	from := today.AddDate(0, 0, 1-span)
	u, err := v.api.Usage(ctx, types.UsageQuery{From: from.Format(time.DateOnly), To: today.Format(time.DateOnly), Hours: true})
	if err != nil {
		return nil, err
	}

	hardlyUsed := u.Total.Replays == 0 && u.Total.Events == 0 && u.Total.Rejected == 0 && u.Total.Claims < 10
	limits := limitsOf(&u.Month)
	// The warning about a limit links to the section on the plan, which the tutorial lacks.
	nearLimit := slices.ContainsFunc(limits, func(l limitUse) bool { return l.Much })
	if hardlyUsed && !nearLimit && v.warned("keys_blocked").items == 0 {
		v.Live = time.Second
		first := &firstSteps{Server: v.b.origin(v.r), Claimed: u.Total.Claims > 0, MayAddSource: v.allows("webhooks:write")}
		return overviewPage{Says: "Claim a key, or receive a webhook.", First: first}, nil
	}

	days := daysOf(u, from, span)
	periods := periodsOf(u, days, v.Zone)
	chosen := choosePeriod(periods, v.r.URL.Query().Get("period"), &u.Total)
	p := overviewOf(chosen)
	for _, other := range periods {
		p.Periods = append(p.Periods, choice{Name: other.name, Path: "?period=" + other.key, Current: other == chosen})
	}

	p.Plan = v.Tenant.Plan
	p.Limits = limits
	p.ResetsAt = u.Month.ResetsAt.Time
	var claims, events []int64
	for _, d := range days {
		claims = append(claims, d.Claims)
		events = append(events, d.Events)
	}
	p.Limits[0].Full = sayFull(u.Month.Claims, u.Month.Limit, claims, now, p.ResetsAt)
	p.Limits[1].Full = sayFull(u.Month.Events, u.Month.EventLimit, events, now, p.ResetsAt)
	return p, nil
}

// Newest returns the days for the table, newest first.
func (p overviewPage) Newest() []chartDay {
	days := slices.Clone(p.Days)
	slices.Reverse(days)
	return days
}

// measure is the caption of one band of the chart. A band is a horizontal strip with the bars of one quantity. The caption
// has the quantity's name, its total and a note.
type measure struct{ Name, Total, Note string }

// The chart has a band for each measure. Widths are in per cent, heights in pixels.
const (
	bandHeight = 92
	barHeight  = 50
	firstBase  = 80 // the baseline of the first band
	axisY      = 383
)

// These are the indexes of the bands in overviewPage.Measures and chartDay.Counts.
const (
	claimsBand = iota
	duplicatesBand
	eventsBand
	failuresBand
	bandCount
)

// chartDay is a column of the chart, for a day or an hour. It has a bar in each band. Its Texts appear while the pointer
// is over the area that HitX and HitWidth describe.
type chartDay struct {
	HitX, HitWidth string
	Bars           []chartBar
	Texts          []chartText
	Label          string // for the table
	Counts         []int64
}

type chartBar struct {
	Class, X, Width string
	Y, Height       int
}

type chartText struct {
	X, Anchor, Text string
	Y               int
}

// overviewOf returns the page with the totals and the chart of a period.
func overviewOf(of *period) overviewPage {
	sum := of.total()
	stopped := sum.Replays + sum.Duplicates
	requests := stopped + sum.Claims + sum.Conflicts + sum.Events
	attempts := sum.Deliveries + sum.DeliveryFailures
	p := overviewPage{
		Says: sayRejected(sum.Rejected, stopped, of.words), Rejected: sum.Rejected > 0, Period: of.name, Unit: of.unit,
		Measures: []measure{
			{"Claims", words.Number(sum.Claims), "since " + of.steps[of.past].at.Format(of.sinceLayout)},
			{"Duplicates stopped", words.Number(stopped), share(stopped, requests) + " of all requests"},
			{"Webhook events", words.Number(sum.Events), "and " + count(sum.Duplicates, "duplicate", "duplicates")},
			{"Failed attempts", words.Number(sum.DeliveryFailures), share(sum.DeliveryFailures, attempts) + " of deliveries"},
		},
	}
	p.draw(of)
	return p
}

// draw fills in p.Days with the chart's columns. It fills in p.Peaks with the labels that are always visible: the largest
// value of each band, and the labels of the axis.
func (p *overviewPage) draw(of *period) {
	peaks := of.peaks()
	axis := newColumnAxis(len(of.steps))

	for i := range of.steps {
		usage := &of.steps[i]
		d := chartDay{Label: usage.at.Format(of.layout), Counts: usage.counts()}
		d.HitX, d.HitWidth = axis.hoverArea(i)
		d.Texts = []chartText{axis.label(i, axisY, usage.at.Format("Mon "+of.layout))}

		for band, n := range d.Counts {
			height := 0
			if n > 0 {
				height = max(2, int(n*barHeight/peaks[band].value))
			}
			top := firstBase + band*bandHeight - height
			d.Bars = append(d.Bars, chartBar{of.barClass(i, band), svgPercent(axis.left(i)), svgPercent(axis.barWidth), top, height})

			value := axis.label(i, top-6, words.Number(n))
			d.Texts = append(d.Texts, value)
			if n > 0 && peaks[band].step == i {
				p.Peaks = append(p.Peaks, value)
			}
		}

		p.Days = append(p.Days, d)
		if (i-of.past)%of.nameEvery == 0 {
			p.Peaks = append(p.Peaks, axis.label(i, axisY, d.Label))
		}
	}
}

// counts returns the value in each band for one step, which is a day or an hour.
func (s *usageStep) counts() []int64 {
	return []int64{
		claimsBand:     s.Claims,
		duplicatesBand: s.Replays + s.Duplicates,
		eventsBand:     s.Events,
		failuresBand:   s.DeliveryFailures,
	}
}

// peak is the largest value of a band, and the index of the first step that has it.
type peak struct {
	value int64
	step  int
}

func (p *period) peaks() (peaks [bandCount]peak) {
	for i := range p.steps {
		for band, n := range p.steps[i].counts() {
			if n > peaks[band].value {
				peaks[band] = peak{value: n, step: i}
			}
		}
	}
	return peaks
}

// barClass returns the CSS class for the bar of step i in a band.
func (p *period) barClass(i, band int) string {
	s := &p.steps[i]
	manyFailed := s.DeliveryFailures*100 > s.Deliveries+s.DeliveryFailures // more than 1 % of the attempts
	switch {
	case band == failuresBand && manyFailed:
		return "fail"
	case i < p.past:
		return "past"
	case band == duplicatesBand:
		return "good"
	default:
		return "bar"
	}
}

// columnAxis spreads columns evenly over the chart. All lengths are in per cent of the chart's width.
type columnAxis struct {
	barWidth float64
	pitch    float64 // from the left edge of one bar to that of the next
}

func newColumnAxis(columns int) columnAxis {
	barWidth := 62 / float64(columns)
	return columnAxis{barWidth: barWidth, pitch: (100 - barWidth) / float64(columns-1)}
}

// left returns the left edge of the bars in column i.
func (a columnAxis) left(i int) float64 { return float64(i) * a.pitch }

// hoverArea returns the extent of column i, which includes half of the gap on each side.
func (a columnAxis) hoverArea(i int) (x, width string) {
	left := max(a.left(i)-(a.pitch-a.barWidth)/2, 0)
	right := min(a.left(i)+(a.pitch+a.barWidth)/2, 100)
	return svgPercent(left), svgPercent(right - left)
}

// label centres a text on column i. Near an edge of the chart, it aligns the text with the bar's outer side instead.
func (a columnAxis) label(i, y int, text string) chartText {
	left := a.left(i)
	switch middle := left + a.barWidth/2; {
	case middle < 5:
		return chartText{svgPercent(left), "start", text, y}
	case middle > 95:
		return chartText{svgPercent(left + a.barWidth), "end", text, y}
	default:
		return chartText{svgPercent(middle), "middle", text, y}
	}
}

func svgPercent(x float64) string { return fmt.Sprintf("%.2f%%", x) }
