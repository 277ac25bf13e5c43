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
	// WebhookSecret and WebhookCard must occur in no file of a node, because a node never stores secrets or payloads as
	// plaintext.
	WebhookSecret = "canary-secret-6b1f0a-of-the-provider"
	WebhookCard   = "canary-card-4111111111111111"
)

// WebhookSender imitates a provider.
type WebhookSender struct {
	Cluster            *Cluster
	Events             int
	Accepted, Repeated atomic.Int64
	// Unsure counts the requests with an unknown outcome. The sender repeats such a request, and only the response to the
	// repeated request shows whether the first one was accepted.
	Unsure atomic.Int64
}

// Send sends one worker's share of the events. It sends three of every ten events a second time, as duplicates.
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

// Deliver sends an event to random nodes until one accepts it, as providers do. cached says that the cluster took the event
// for a duplicate. That can happen even in the first call for an event, because Deliver sends the event again if a response
// is lost.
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
	accepted := cached || string(a.Body) == `{"ok":true}`
	if a.Outcome != OK || !accepted {
		return false, fmt.Errorf("event %d: %v", i, a)
	}
	return cached, nil
}
