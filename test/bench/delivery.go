package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

const (
	// measureIsolation measures in several periods, called turns. Each turn sends pacedEvents events, at intervals of
	// pacedEvery.
	pacedEvents, pacedEvery = 1_000, 5 * time.Millisecond
	// deliveryRounds is the number of pairs of turns. It is small, so that a run takes about a minute.
	deliveryRounds = 3
)

// gateway is a single node that is allowed to deliver to test servers in this process.
type gateway struct {
	*loneNode
	admin  *client.Client
	orders orders
}

func startGateway(ctx context.Context, s *syllecta, dir string, progress io.Writer, urls ...string) (*gateway, error) {
	dir, err := os.MkdirTemp(dir, "gateway")
	if err != nil {
		return nil, err
	}
	args, err := s.gatewayFlags(ctx, dir, urls...)
	if err != nil {
		return nil, err
	}
	n, err := startLoneNode(ctx, s, dir, progress, args...)
	if err != nil {
		return nil, err
	}
	admin, err := client.New(client.WithServers(n.urls...), client.WithAdminToken(ourAdminToken))
	if err != nil {
		n.stop()
		return nil, err
	}
	return &gateway{n, admin.ForTenant("bench"), s.orders}, nil
}

// gatewayFlags returns the flags with which nodes may deliver to the given URLs. It writes their key-encryption key into dir.
func (s *syllecta) gatewayFlags(ctx context.Context, dir string, urls ...string) ([]string, error) {
	kek := filepath.Join(dir, "kek")
	if said, err := exec.CommandContext(ctx, s.binary, "kek", "generate", "--out", kek).CombinedOutput(); err != nil {
		return nil, complaint("kek generate", err, said)
	}
	var ports []string
	for _, url := range urls {
		ports = append(ports, portOf(strings.TrimPrefix(url, "http://")))
	}
	return []string{
		"--kek-file=" + kek, "--callback-allow-cidr=127.0.0.0/8", "--callback-ports=" + strings.Join(ports, ","), "--callback-allow-listeners",
	}, nil
}

// addSource creates a source that delivers raw bodies. A concurrency of 0 is the default.
func (g *gateway) addSource(ctx context.Context, name, url string, concurrency int64) (*types.Source, error) {
	settings := types.SourceSettings{CallbackURL: &url, Raw: new(true)}
	if concurrency > 0 {
		settings.MaxConcurrency = &concurrency
	}
	source := types.NewSource{Provider: "generic", Name: name, Secrets: []string{backlogSecret}, SourceSettings: settings}
	return g.admin.CreateSource(ctx, source)
}

// hold creates a disabled source and sends it events. They all become due when the source is enabled.
func (g *gateway) hold(ctx context.Context, name, url string, concurrency int64, events int) (*types.Source, error) {
	source, err := g.addSource(ctx, name, url, concurrency)
	if err == nil {
		err = g.enable(ctx, false, source)
	}
	if err == nil {
		err = g.sendBacklog(ctx, source.IngressPath, events, g.orders)
	}
	return source, err
}

func (g *gateway) enable(ctx context.Context, enabled bool, sources ...*types.Source) error {
	for _, source := range sources {
		change := types.SourceChange{SourceSettings: types.SourceSettings{Enabled: &enabled}}
		if _, err := g.admin.UpdateSource(ctx, source.ID, change); err != nil {
			return err
		}
	}
	return nil
}

// measureDrain times the delivery of a backlog to a fast receiver, with the default concurrency and with the largest. It does so
// directly, and then through a listener.
func measureDrain(ctx context.Context, s *syllecta, o options, dir string, out, progress io.Writer) error {
	for _, concurrency := range []int64{4, 100} {
		rate, cpuMicros, err := drainOnce(ctx, s, dir, progress, o.drain, concurrency, false)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s drains %d events, %d at a time: %.0f a second, for %.0f µs of CPU each.\n",
			s.name(), o.drain, concurrency, rate, cpuMicros)
		listened, cpuMicros, err := drainOnce(ctx, s, dir, progress, o.drain, concurrency, true)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "Through a listener: %.0f a second, %.2f times as fast, for %.0f µs of CPU each in the node and the listener.\n",
			listened, listened/rate, cpuMicros)
	}
	return nil
}

func drainOnce(
	ctx context.Context, s *syllecta, dir string, progress io.Writer, events int, concurrency int64, viaListener bool,
) (rate, cpuMicros float64, err error) {
	d := &destination{seen: make([]atomic.Bool, events)}
	service := httptest.NewServer(d)
	defer service.Close()
	g, err := startGateway(ctx, s, dir, progress, service.URL)
	if err != nil {
		return 0, 0, err
	}
	defer g.stop()
	url := service.URL
	if viaListener {
		url = "listener"
	}
	source, err := g.hold(ctx, "fast", url, concurrency, events)
	if err != nil {
		return 0, 0, err
	}
	processes := slices.Clone(g.servers)
	if viaListener {
		listener, err := g.startListener(ctx, s, source, service.URL)
		if err != nil {
			return 0, 0, err
		}
		defer stopAll([]*server{listener})
		processes = append(processes, listener)
	}

	before, errBefore := cpuOf(processes)
	began := time.Now()
	if err := errors.Join(errBefore, g.enable(ctx, true, source)); err != nil {
		return 0, 0, err
	}
	err = d.drain(ctx)
	took := time.Since(began)
	after, errAfter := cpuOf(processes)

	rate = float64(events) / took.Seconds()
	cpuMicros = float64((after - before).Microseconds()) / float64(events)
	return rate, cpuMicros, errors.Join(err, errAfter)
}

// timedReceiver is a destination that records when each event first arrives.
type timedReceiver struct {
	began   time.Time
	arrived []atomic.Int64 // the time since `began`, indexed by the event's number
}

func (t *timedReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	at := time.Since(t.began)
	body, err := io.ReadAll(r.Body)
	_, rest, _ := bytes.Cut(body, []byte(`"backlog-`))
	digits, _, _ := bytes.Cut(rest, []byte(`"`))
	i, errNumber := strconv.Atoi(string(digits))
	if err != nil || errNumber != nil || i >= len(t.arrived) {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	t.arrived[i].CompareAndSwap(0, int64(at))
}

// measureIsolation times the deliveries to a healthy destination. In every second turn, three dead destinations of the same
// tenant are enabled as well.
//
// Two of them respond with 503, and one hangs. Each such turn covers the first five seconds of an outage.
func measureIsolation(ctx context.Context, s *syllecta, o options, dir string, out, progress io.Writer) error {
	receiver := &timedReceiver{began: time.Now(), arrived: make([]atomic.Int64, 2*deliveryRounds*pacedEvents)}
	healthy := httptest.NewServer(receiver)
	defer healthy.Close()
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer refusing.Close()
	hanging := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body was read
		<-r.Context().Done()
	}))
	defer hanging.Close()
	g, err := startGateway(ctx, s, dir, progress, healthy.URL, refusing.URL, hanging.URL)
	if err != nil {
		return err
	}
	defer g.stop()
	source, err := g.addSource(ctx, "healthy", healthy.URL, 0)
	if err != nil {
		return err
	}
	dead := make([]*types.Source, 3)
	for i, url := range []string{refusing.URL, refusing.URL, hanging.URL} {
		if dead[i], err = g.hold(ctx, fmt.Sprint("dead", i), url, 0, o.isolation); err != nil {
			return err
		}
	}

	var latencies [2][]time.Duration // without and with the dead destinations
	for turn := range 2 * deliveryRounds {
		if err := g.enable(ctx, turn%2 == 1, dead...); err != nil {
			return err
		}
		took, err := g.pace(ctx, source.IngressPath, receiver, turn*pacedEvents)
		if err != nil {
			return err
		}
		latencies[turn%2] = append(latencies[turn%2], took...)
	}
	var p99 [2]float64
	for i, when := range []string{"alone", fmt.Sprintf("beside three dead destinations with %d due events each", o.isolation)} {
		slices.Sort(latencies[i])
		p99[i] = milliseconds(percentile(latencies[i], 99))
		fmt.Fprintf(out, "%s %s: p50 %.2f ms, p99 %.2f ms.\n", s.name(), when, milliseconds(percentile(latencies[i], 50)), p99[i])
	}
	fmt.Fprintf(out, "%s: the p99 is %.2f times as long.\n", s.name(), p99[1]/p99[0])
	return nil
}

// pace sends pacedEvents events. For each, it returns the time from the start of the webhook request to the event's arrival
// at the receiver. It does not measure from the gateway's response, because an event often arrives before that response.
func (g *gateway) pace(ctx context.Context, path string, receiver *timedReceiver, first int) ([]time.Duration, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(g.urls[0], "http://"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	sender := &provider{conn: conn, in: bufio.NewReader(conn), mac: hmac.New(sha256.New, []byte(backlogSecret))}
	data := g.orders.encoded(preloadedKey(0))
	took := make([]time.Duration, pacedEvents)
	tick := time.NewTicker(pacedEvery)
	defer tick.Stop()
	for i := range took {
		<-tick.C
		took[i] = -time.Since(receiver.began)
		if err := errors.Join(ctx.Err(), sender.send(path, first+i, data)); err != nil {
			return nil, err
		}
	}
	deadline := time.Now().Add(time.Minute)
	for i := range took {
		for receiver.arrived[first+i].Load() == 0 {
			if ctx.Err() != nil || (<-tick.C).After(deadline) {
				return nil, fmt.Errorf("event %d has not arrived at the healthy destination", first+i)
			}
		}
		took[i] += time.Duration(receiver.arrived[first+i].Load())
	}
	return took, nil
}
