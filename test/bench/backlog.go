package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

const (
	backlogSecret  = "bench-provider-secret-0123456789"
	backlogSenders = 128
	// drainPatience is how long no event may arrive. It is longer than the pause of an open breaker.
	drainPatience = 3 * time.Minute
)

// destination is a service that is down at first. It counts each event once.
type destination struct {
	up      atomic.Bool
	seen    []atomic.Bool // by the event's number
	arrived atomic.Int64
}

func (d *destination) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	_, rest, _ := bytes.Cut(body, []byte(`"backlog-`))
	digits, _, _ := bytes.Cut(rest, []byte(`"`))
	i, errNumber := strconv.Atoi(string(digits))
	switch {
	case !d.up.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case err != nil || errNumber != nil || i >= len(d.seen):
		w.WriteHeader(http.StatusBadRequest)
	case !d.seen[i].Swap(true):
		d.arrived.Add(1)
	}
}

// drain comes up, and waits until all events have arrived.
func (d *destination) drain(ctx context.Context) error {
	d.up.Store(true)
	for last, since := int64(0), time.Now(); last < int64(len(d.seen)); time.Sleep(time.Second) {
		if now := d.arrived.Load(); now > last {
			last, since = now, time.Now()
		}
		if ctx.Err() != nil || time.Since(since) > drainPatience {
			return fmt.Errorf("only %d of %d events have arrived", last, len(d.seen))
		}
	}
	return nil
}

// measureBacklog sends webhooks to a node whose destination is down, kills the node, and lets the destination come back.
func measureBacklog(ctx context.Context, s *syllecta, o options, dir string, out, progress io.Writer) error {
	d := &destination{seen: make([]atomic.Bool, o.backlog)}
	service := httptest.NewServer(d)
	defer service.Close()
	kek := filepath.Join(dir, "kek")
	if said, err := exec.CommandContext(ctx, s.binary, "kek", "generate", "--out", kek).CombinedOutput(); err != nil {
		return complaint("kek generate", err, said)
	}
	n, err := startLoneNode(ctx, s, dir, progress, "--kek-file="+kek, "--callback-allow-cidr=127.0.0.0/8",
		"--callback-ports="+portOf(service.Listener.Addr().String()))
	if err != nil {
		return err
	}
	defer n.stop()
	admin, err := client.New(client.WithServers(n.urls...), client.WithAdminToken(ourAdminToken))
	if err != nil {
		return err
	}
	admin = admin.ForTenant("bench")
	// The few events that try the destination would otherwise wait for hours.
	delays := slices.Repeat([]int64{15}, 20)
	source, err := admin.CreateSource(ctx, types.NewSource{Provider: "generic", Secrets: []string{backlogSecret}, SourceSettings: types.SourceSettings{
		CallbackURL: &service.URL, Raw: new(true), MaxConcurrency: new(int64(100)), RetryDelaysSeconds: delays,
	}})
	if err != nil {
		return err
	}
	sender := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: backlogSenders}}
	defer sender.CloseIdleConnections()
	err = n.fill(ctx, 0, o.backlog, backlogSenders, func(ctx context.Context, i int) error {
		body := fmt.Appendf(nil, `{"id":"backlog-%d","type":"order.paid","data":%s}`, i, s.orders.encoded(preloadedKey(i)))
		return sendWebhook(ctx, sender, n.urls[0]+source.IngressPath, body)
	})
	full, errFull := n.footprint()
	if err := errors.Join(err, errFull); err != nil {
		return err
	}
	each := func(f footprint) string { return number(float64(f.cpu.Microseconds()) / float64(o.backlog)) }
	fmt.Fprintf(out, "One node keeps %d undelivered events of %.0f bytes in %s MB of RSS (peak %s) and %s MB of disk. Each took %s µs of CPU.\n",
		o.backlog, s.orders.meanBytes(), megabytes(full.resident), megabytes(full.peak), megabytes(n.diskBytes()), each(full))
	untilReady, _, err := n.restart(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "After a kill it is ready in %s CPU seconds.\n", number(untilReady.Seconds()))
	if err := timeFirstPages(ctx, admin, o.rounds, out); err != nil {
		return err
	}
	// These may have used up their attempts.
	if _, err := admin.ReplayEvents(ctx, types.EventReplay{Status: "delivery_failed"}); err != nil {
		return err
	}
	began := time.Now()
	err = d.drain(ctx)
	drained, errDrained := n.footprint()
	if err := errors.Join(err, errDrained); err != nil {
		return err
	}
	fmt.Fprintf(out, "All arrive within %s, with a peak RSS of %s MB, for %s µs of CPU each.\n",
		time.Since(began).Round(time.Second), megabytes(drained.peak), each(drained))
	return nil
}

func sendWebhook(ctx context.Context, sender *http.Client, url string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	now, mac := time.Now().Unix(), hmac.New(sha256.New, []byte(backlogSecret))
	fmt.Fprintf(mac, "%d.%s", now, body)
	request.Header.Set("X-Syllecta-Signature", fmt.Sprintf("t=%d,v1=%x", now, mac.Sum(nil)))
	response, err := sender.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(io.LimitReader(response.Body, logTailBytes))
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("a webhook got %s: %s", response.Status, said)
	}
	return err
}

func timeFirstPages(ctx context.Context, c *client.Client, rounds int, out io.Writer) error {
	for _, page := range []struct {
		name  string
		query types.EventQuery
	}{
		{"all events", types.EventQuery{}},
		{"dead letters", types.EventQuery{Status: "delivery_failed"}},
		{"the oldest event by its id", types.EventQuery{ID: "backlog-0"}},
	} {
		var took []float64
		for range rounds {
			began := time.Now()
			if _, err := c.Events(ctx, page.query); err != nil {
				return err
			}
			took = append(took, milliseconds(time.Since(began)))
		}
		fmt.Fprintf(out, "The first page of %s takes %s ms.\n", page.name, spreadText(took))
	}
	return nil
}
