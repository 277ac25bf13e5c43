//go:build linux

package failures

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// lifeEvents is the model of the events in TestLife.
type lifeEvents struct {
	source      string // its path in the admin's API
	destination *harness.Receiver
	events      sync.Map // the ids of the acknowledged events that are not delivered yet
}

func (l *life) addSource() {
	const sources = "/v1/admin/tenants/shop/sources"
	l.destination = harness.NewReceiver(l.t)
	var source struct{ ID string }
	l.c.Admin(http.MethodPost, sources, map[string]any{
		"provider": "generic", "callbackUrl": l.destination.URL, "secrets": []string{harness.WebhookSecret},
	}, &source)
	l.source = sources + "/" + source.ID
}

// drainRound fills the disks with events for a source that is disabled, and then lets them be delivered.
func (l *life) drainRound() error {
	l.c.Admin(http.MethodPatch, l.source, map[string]any{"enabled": false}, new(json.RawMessage))
	if err := l.fill(time.Time{}, l.sendEvent); err != nil {
		return err
	}
	if err := l.trouble(); err != nil {
		return err
	}
	l.c.Admin(http.MethodPatch, l.source, map[string]any{"enabled": true}, new(json.RawMessage))
	for before := -1; ; {
		waiting := 0
		err := l.waitUntil(time.Now().Add(testcluster.Patience), func() error {
			if waiting = l.undelivered(); waiting == before {
				return fmt.Errorf("%d acknowledged events are not delivered", waiting)
			}
			return nil
		})
		if before = waiting; err != nil || waiting == 0 {
			return err
		}
	}
}

func (l *life) sendEvent(random *rand.Rand) (accepted int, err error) {
	id, size := fmt.Sprint("evt_", random.Uint64()), []int{300, 20_000, 200_000, 900_000}[random.IntN(4)]
	body := fmt.Appendf(nil, `{"id":%q,"type":"report.ready","data":{"text":%s}}`, id, noise(id, size))
	a := l.ask(func(c *harness.Client) harness.Answer {
		c.Key = ""
		return c.Call(http.MethodPost, "/v1/t/shop/webhooks/generic", body, "X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
	})
	switch {
	case a.Outcome == harness.OK:
		l.events.Store(id, true)
		return len(body), nil
	case a.Status == http.StatusInsufficientStorage:
		return 0, nil
	default:
		return 0, fmt.Errorf("a webhook gets %v", a)
	}
}

func (l *life) undelivered() (count int) {
	l.destination.Mu.Lock()
	defer l.destination.Mu.Unlock()
	for id := range l.events.Range {
		if l.destination.ProviderIDs[id.(string)] != nil {
			l.events.Delete(id)
		} else {
			count++
		}
	}
	return count
}
