package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	backlogSecret  = "bench-provider-secret-0123456789"
	backlogSenders = 128
	// backlogOrders is the number of different payloads. Reusing them does not distort the measurement: each payload is
	// encrypted, so equal payloads take as much disk space as different ones.
	backlogOrders = 1_024
	// drainPatience is how long drain waits for the next event. It exceeds the retry delay of an event that has failed
	// twice.
	drainPatience = 7 * time.Minute
)

// destination is a service that counts each event once.
type destination struct {
	seen    []atomic.Bool // by the event's number
	arrived atomic.Int64
}

func (d *destination) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var start [32]byte
	_, err := io.ReadFull(r.Body, start[:])
	if err == nil {
		_, err = io.Copy(io.Discard, r.Body)
	}
	_, rest, _ := bytes.Cut(start[:], []byte(`"backlog-`))
	digits, _, _ := bytes.Cut(rest, []byte(`"`))
	i, errNumber := strconv.Atoi(string(digits))
	switch {
	case err != nil || errNumber != nil || i >= len(d.seen):
		w.WriteHeader(http.StatusBadRequest)
	case !d.seen[i].Swap(true):
		d.arrived.Add(1)
	}
}

// drain waits until all events have arrived.
func (d *destination) drain(ctx context.Context) error {
	var last int64
	since := time.Now()
	for last < int64(len(d.seen)) {
		if now := d.arrived.Load(); now > last {
			last = now
			since = time.Now()
		}
		if ctx.Err() != nil || time.Since(since) > drainPatience {
			return fmt.Errorf("only %d of %d events have arrived", last, len(d.seen))
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// sendBacklog sends the events with the numbers 0…events-1.
func (n *loneNode) sendBacklog(ctx context.Context, path string, events int, o orders) error {
	data := make([][]byte, backlogOrders)
	for i := range data {
		data[i] = o.encoded(preloadedKey(i))
	}
	senders := make([]*provider, backlogSenders)
	for i := range senders {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(n.urls[0], "http://"))
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		senders[i] = &provider{conn: conn, in: bufio.NewReader(conn), mac: hmac.New(sha256.New, []byte(backlogSecret))}
	}
	return n.fill(ctx, 0, events, len(senders), func(_ context.Context, i int) error {
		return senders[i%len(senders)].send(path, i, data[i%len(data)])
	})
}

// provider is one worker's connection for webhooks. Like plainHTTP, it avoids the cost of http.Client.
type provider struct {
	conn      net.Conn
	in        *bufio.Reader
	mac       hash.Hash
	body, out []byte
}

func (p *provider) send(path string, i int, data []byte) error {
	const request = "POST %s HTTP/1.1\r\nHost: bench\r\nX-Syllecta-Signature: t=%d,v1=%x\r\nContent-Length: %d\r\n\r\n%s"
	now := time.Now()
	p.body = fmt.Appendf(p.body[:0], `{"id":"backlog-%d","type":"order.paid","data":%s}`, i, data)
	p.mac.Reset()
	fmt.Fprintf(p.mac, "%d.%s", now.Unix(), p.body)
	p.out = fmt.Appendf(p.out[:0], request, path, now.Unix(), p.mac.Sum(nil), len(p.body), p.body)
	if err := p.conn.SetDeadline(now.Add(time.Minute)); err != nil {
		return err
	}
	if _, err := p.conn.Write(p.out); err != nil {
		return err
	}
	response, err := http.ReadResponse(p.in, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(io.LimitReader(response.Body, logTailBytes))
	// A disabled source responds with 202, and holds the event.
	accepted := response.StatusCode == http.StatusOK || response.StatusCode == http.StatusAccepted
	if err == nil && !accepted {
		err = fmt.Errorf("a webhook got %s: %s", response.Status, said)
	}
	return err
}
