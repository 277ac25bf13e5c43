package judge

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// call is one attempt to pay an order, made through one of the processes under test.
type call struct {
	order
	attempt
	name    string
	process *process
	upload  io.Reader // if set, it replaces the small body, and Content-Length announces 3 MiB
	outcome chan event
}

func (c *call) note(e event) {
	e.process = c.process.name
	e.call = c.name
	c.process.subject.journal.add(c.key, e)
}

// callLimit is how long a call may take before it counts as hanging. It is far longer than the sum of a client's timeouts.
const callLimit = time.Minute

// call makes an attempt, and reports whether the customer got a result.
func (p *process) call(o order, a attempt) bool { return p.send(&call{order: o, attempt: a}) }

func (p *process) send(c *call) bool {
	s := p.subject
	l := p.current.Load()
	c.name = fmt.Sprint("c", s.counter.Add(1))
	c.process = p
	c.outcome = make(chan event, 1)
	s.calls.Store(c.name, c)
	p.count(1)
	defer p.count(-1)
	line, _ := json.Marshal(c.job()) // never fails
	c.note(event{kind: called, detail: c.card})
	ctx, cancel := context.WithTimeout(s.ctx, callLimit)
	defer cancel()
	if s.serves {
		ok, err := c.post(ctx, l.url, string(line))
		if err != nil {
			c.note(event{kind: failed, detail: err.Error()})
		}
		return ok
	}
	_, _ = l.jobs.Write(append(line, '\n')) // it fails if the process has exited
	select {
	case e := <-c.outcome:
		return e.kind == returned
	case <-l.Exited:
		c.note(event{kind: failed, detail: "the process has exited"})
	case <-ctx.Done():
		c.note(event{kind: failed, detail: "the call hangs"})
	}
	return false
}

// tokenPrefix and the name of a call form the card token of that call.
const tokenPrefix = "token-"

func (c *call) job() job {
	s := c.process.subject
	j := job{
		Call:        c.name,
		Key:         c.key,
		Bank:        s.bankServer.URL + "/" + c.name,
		Fingerprint: cmp.Or(c.card, "visa"),
		AtMostOnce:  c.atMostOnce,
		Repeatable:  c.repeatable,
		SafeErrors:  c.listsDecline(),
		AnyCard:     c.anyCard,
		LeaseMs:     c.lease.Milliseconds(),
		WaitMs:      cmp.Or(c.wait, time.Second).Milliseconds(),
		BlockMs:     c.block.Milliseconds(),
		CancelMs:    c.cancel.Milliseconds(),
		GiveUpMs:    cmp.Or(c.giveUp, callLimit).Milliseconds(),
		FailStatus:  cmp.Or(c.failStatus, http.StatusGatewayTimeout),
	}
	token := tokenPrefix + c.name
	switch c.recipe {
	case withKeys:
		j.WithKeys = true
		j.Fingerprint = token
	case asking, timed:
		j.Fingerprint = ""
	case cardAsKey:
		j.Repeatable = true
		j.Fingerprint = token
		j.Bank += "/" + token
	}
	return j
}

// customers is the transport of the customers' requests. net/http retries a failed request automatically only on a reused
// connection. This transport reuses no connection, so it sends each request only once.
var customers = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

func (c *call) post(ctx context.Context, url, job string) (ok bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.cancel, callLimit))
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/pay", strings.NewReader(c.key))
	if err != nil {
		return false, err
	}
	if c.upload != nil {
		r.Body = io.NopCloser(c.upload)
		r.GetBody = nil
		r.ContentLength = 3 << 20
	}
	r.Header = http.Header{"Idempotency-Key": {c.key}, "X-User": {"ann"}, "X-Job": {job}, "Content-Type": {"text/plain"}}
	resp, err := customers.RoundTrip(r)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	isReplay := resp.Header.Get("Idempotent-Replayed") == "true"
	if c.shape == stream && !isReplay && resp.StatusCode == http.StatusCreated {
		return false, fmt.Errorf("the caller leaves the stream")
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return false, err
	}
	var problem struct{ Code string }
	_ = json.Unmarshal(body, &problem) // other bodies have no code
	switch {
	case isReplay:
		c.note(event{kind: replayed, reply: reply{
			status:  resp.StatusCode,
			name:    strconv.Quote(resp.Header.Get("X-Name")),
			body:    digest(body),
			omitted: resp.Header.Get("Idempotent-Body-Omitted") == "true",
			code:    problem.Code,
		}})
	case problem.Code != "":
		return false, fmt.Errorf("status %d, %s, Retry-After %q", resp.StatusCode, problem.Code, resp.Header.Get("Retry-After"))
	case resp.StatusCode != http.StatusCreated:
		return false, fmt.Errorf("status %d", resp.StatusCode)
	default:
		c.note(event{kind: noted, detail: "the customer has the response"})
	}
	return true, nil
}

// retry calls for an order until a call gets a result, and reports whether one did. It alternates between the two processes.
// The parameter times limits the number of calls.
func (s *subject) retry(o order, times int, first *process) bool {
	p := first
	for range times {
		if p.call(o, attempt{}) {
			return true
		}
		sleep(s.ctx, 300*time.Millisecond)
		p = s.other(p)
	}
	return false
}
