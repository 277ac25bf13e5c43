package backoffice

import (
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// These are heights in pixels.
const (
	chartHeight = 44
	sparkHeight = 20 // of the small chart in a table row
	// minBarHeight keeps one failed event visible among thousands that were delivered.
	minBarHeight = 3
	barGap       = 1
	axisHeight   = 15
)

// eventChart is a stacked bar chart of events by the time of their arrival.
type eventChart struct {
	Label string
	// Period names the chart's time range if the rest of the page has another.
	Period  string
	Columns []chartColumn
	Times   []chartText
	Legend  []chartSeries
}

// chartColumn has the bars of one bucket. Title is its tooltip.
type chartColumn struct {
	Title string
	Bars  []chartBar
}

// chartSeries counts the events that have one color in a chart.
type chartSeries struct {
	Class, Name string
	Events      int64
}

// seriesOf returns the series that have events, from the baseline up. Undelivered events come first, so that an incident forms
// a level band however the other traffic varies.
func seriesOf(n types.StatusCounts) (series []chartSeries) {
	settled := "delivered"
	if n.Ignored > 0 {
		settled = "delivered or ignored"
	}
	for _, s := range []chartSeries{
		{"fail", "failed", n.DeliveryFailed},
		{"pending", "not delivered yet", n.Queued + n.Held},
		{"bar", settled, n.Processed + n.Ignored},
	} {
		if s.Events > 0 {
			series = append(series, s)
		}
	}
	return series
}

// saySeries returns a text such as "3 failed, 52 delivered".
func saySeries(series []chartSeries) string {
	var parts []string
	for _, s := range series {
		parts = append(parts, words.Number(s.Events)+" "+s.Name)
	}
	return strings.Join(parts, ", ")
}

// chartOf draws a histogram that has events. base is the y coordinate of the baseline, and so the height of the chart.
func (v *visit) chartOf(h *types.EventHistogram, within eventRange, base int) *eventChart {
	var most int64
	var total types.StatusCounts
	for _, bucket := range h.Buckets {
		most = max(most, allOf(&bucket))
		addCounts(&total, bucket)
	}
	c := &eventChart{Label: sayChart(total.DeliveryFailed, within.Label), Legend: seriesOf(total)}
	if pending := total.Queued + total.Held; pending > 0 {
		c.Label += ", " + words.Number(pending) + " not delivered yet"
	}

	tallest := int64(base - (len(c.Legend)-1)*(minBarHeight+barGap)) // leaves space for the other series' smallest bars
	axis := newColumnAxis(len(h.Buckets))
	for i, bucket := range h.Buckets {
		at := h.From.Add(time.Duration(int64(i)*h.BucketSeconds) * time.Second).In(v.Zone)
		x := svgPercent(axis.left(i))
		// Label every quarter of the axis, except near its end, where "now" stands.
		if i%(len(h.Buckets)/4) == 0 && i < len(h.Buckets)*9/10 {
			c.Times = append(c.Times, chartText{x, "start", at.Format(within.layout), base + axisHeight})
		}

		series := seriesOf(bucket)
		if len(series) == 0 {
			continue
		}
		column := chartColumn{Title: at.Format(dayAndMinute) + ": " + saySeries(series)}
		bottom := base
		for _, s := range series {
			height := max(minBarHeight, int(s.Events*tallest/most))
			column.Bars = append(column.Bars, chartBar{s.Class, x, svgPercent(axis.barWidth), bottom - height, height})
			bottom -= height + barGap
		}
		c.Columns = append(c.Columns, column)
	}
	c.Times = append(c.Times, chartText{"100%", "end", "now", base + axisHeight})
	return c
}
