package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

const (
	longScrapePatience = 5 * time.Second
	longMetricsBytes   = 4 << 20
	// A long run is divided into intervals. They are called rows, because each is one line of the report. longLogBytes is
	// how much of one node's log is kept for each row.
	longLogBytes = 64 << 10
)

// longWatch samples the nodes from outside. Only one goroutine at a time may use it.
type longWatch struct {
	cluster *ourCluster
	logRead []int64            // for each node, the offset up to which its log has been read
	buckets []longBucketCounts // for each node, its histogram counts at the last scrape
}

// longBucketCounts has the number of observations in each bucket, by a histogram's name and the bucket's upper bound.
type longBucketCounts map[string]map[float64]uint64

// longLook is a sample of the cluster at the end of a row.
type longLook struct {
	cpu      reading
	nodes    []longNode
	problems []string
}

// longNode is a sample of one node at the end of a row.
type longNode struct {
	Name      string `json:"name"`
	DiskBytes int64  `json:"diskBytes"`
	RSSBytes  int64  `json:"rssBytes"`
	// Metrics are the gauges and counters without labels.
	Metrics map[string]float64 `json:"metrics"`
	// Longest estimates the longest duration that each histogram of seconds has observed during the row. The value is the
	// upper bound of the highest bucket that grew. For the bucket +Inf, the value is twice the highest finite bound.
	Longest map[string]float64 `json:"longest"`
	Log     []string           `json:"log,omitempty"` // what the node printed during the row
}

func newLongWatch(c *ourCluster) *longWatch {
	return &longWatch{c, make([]int64, len(c.servers)), make([]longBucketCounts, len(c.servers))}
}

// every sends a sample to the channel looks at the end of each row, and closes the channel after the last row. The channel
// must be able to buffer the samples of all rows.
func (w *longWatch) every(ctx context.Context, began time.Time, row time.Duration, rows int, looks chan<- longLook) {
	defer close(looks)
	for i := range rows {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(began.Add(time.Duration(i+1) * row))):
			looks <- w.look(ctx)
		}
	}
}

// look samples the cluster. It records errors as problems instead of returning them, because a run continues if a node is
// down.
func (w *longWatch) look(ctx context.Context) (l longLook) {
	var err error
	if l.cpu, err = (&meter{servers: pids(w.cluster.servers)}).read(); err != nil {
		l.problems = append(l.problems, err.Error())
	}
	for i, s := range w.cluster.servers {
		n := longNode{Name: s.name}
		eachFile(s.dir, func(_ string, bytes int64) { n.DiskBytes += bytes })
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid))
		n.RSSBytes = procField(status, "VmRSS") << 10
		if err := errors.Join(err, w.scrape(ctx, i, &n), w.readLog(i, &n)); err != nil {
			l.problems = append(l.problems, fmt.Sprintf("%s: %v", s.name, err))
		}
		l.nodes = append(l.nodes, n)
	}
	return l
}

// readLog sets n.Log to the lines that the node has printed since the last call. If they exceed longLogBytes, it keeps only
// the end.
func (w *longWatch) readLog(i int, n *longNode) error {
	file, err := os.Open(w.cluster.servers[i].log)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	from := max(w.logRead[i], size-longLogBytes)
	text, err := io.ReadAll(io.NewSectionReader(file, from, size-from))
	w.logRead[i] = size
	n.Log = strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	return err
}

func (w *longWatch) scrape(ctx context.Context, i int, n *longNode) error {
	ctx, cancel := context.WithTimeout(ctx, longScrapePatience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.cluster.urls[i]+"/metrics", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("/metrics: %s", response.Status)
	}
	w.buckets[i], err = n.readMetrics(io.LimitReader(response.Body, longMetricsBytes), w.buckets[i])
	return err
}

// readMetrics fills n.Metrics and n.Longest from a page of metrics. It gets the buckets of the previous scrape, and returns
// those of this one.
func (n *longNode) readMetrics(page io.Reader, before longBucketCounts) (longBucketCounts, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(page)
	if err != nil {
		return before, fmt.Errorf("/metrics: %w", err)
	}
	n.Metrics = make(map[string]float64)
	n.Longest = make(map[string]float64)
	now := make(longBucketCounts)
	for name, family := range families {
		m := family.GetMetric()[0]
		switch {
		case m.Histogram != nil && strings.HasSuffix(name, "_seconds"):
			now[name] = longBuckets(family)
			n.noteLongest(name, before[name], now[name])
		case len(m.GetLabel()) == 0 && (m.Gauge != nil || m.Counter != nil):
			value := m.GetGauge().GetValue() + m.GetCounter().GetValue()
			if !math.IsNaN(value) && !math.IsInf(value, 0) { // JSON has only finite numbers
				n.Metrics[name] = value
			}
		}
	}
	return now, nil
}

// noteLongest records the upper bound of the highest bucket of a histogram that has grown between two scrapes.
func (n *longNode) noteLongest(name string, before, now map[float64]uint64) {
	for bound, count := range now {
		if count > before[bound] {
			n.Longest[name] = max(n.Longest[name], bound)
		}
	}
}

// longBuckets returns the number of observations in each bucket of a histogram, summed over all label values.
func longBuckets(family *dto.MetricFamily) map[float64]uint64 {
	counts := make(map[float64]uint64)
	for _, m := range family.GetMetric() {
		var below uint64
		var bound float64
		for _, b := range m.GetHistogram().GetBucket() {
			bound *= 2
			if !math.IsInf(b.GetUpperBound(), 1) {
				bound = b.GetUpperBound()
			}
			counts[bound] += b.GetCumulativeCount() - below
			below = b.GetCumulativeCount()
		}
	}
	return counts
}
