package harness

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
)

const (
	WebhookSenders = 8
	// WebhookSecret and WebhookCard must be found in no file: nothing that comes in is written as it is.
	WebhookSecret = "canary-secret-6b1f0a-of-the-provider"
	WebhookCard   = "canary-card-4111111111111111"
)

// WebhookSender is a provider.
type WebhookSender struct {
	Cluster            *Cluster
	Events             int
	Accepted, Repeated atomic.Int64
	// Unsure counts the requests that got no answer: whether they were accepted, only the answer to the next one tells.
	Unsure atomic.Int64
}

// Send sends one worker's share of the events, and three of ten again.
func (s *WebhookSender) Send(worker int) error {
	for i := worker; i < s.Events; i += WebhookSenders {
		if _, err := s.Deliver(i); err != nil {
			return err
		}
		s.Accepted.Add(1)
		if i%10 >= 3 {
			continue
		}
		cached, err := s.Deliver(i)
		if err != nil {
			return err
		}
		if !cached {
			return fmt.Errorf("event %d was accepted again", i)
		}
		s.Repeated.Add(1)
	}
	return nil
}

// Deliver sends an event to random nodes until one takes it, as providers do. It may be cached the first time if an
// answer was lost.
func (s *WebhookSender) Deliver(i int) (cached bool, err error) {
	body := fmt.Appendf(nil, `{"id":"evt_%d","type":"payment.succeeded","data":{"card":%q,"n":%d}}`, i, WebhookCard, i)
	a := UntilTold(func() Answer {
		n := s.Cluster.Nodes[rand.IntN(len(s.Cluster.Nodes))]
		a := NewClient(n.URL(), "").Call(http.MethodPost, "/v1/t/acme/webhooks/generic", body,
			"X-Syllecta-Signature", webhook.SignGeneric(WebhookSecret, body, time.Now()))
		if a.Outcome == Unknown {
			s.Unsure.Add(1)
		}
		return a
	})
	cached = string(a.Body) == `{"ok":true,"cached":true}`
	if a.Outcome != OK || !cached && string(a.Body) != `{"ok":true}` {
		return false, fmt.Errorf("event %d: %v", i, a)
	}
	return cached, nil
}
