package judge

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// trial holds the settings and the cluster of one run. All subjects of the run share them. A subject is a client or a
// middleware under test.
type trial struct {
	t       *testing.T
	ctx     context.Context
	seed    uint64
	dir     string
	timeout time.Duration // of the clients
	cluster *cluster
}

// random returns a random number generator for one part of the run. Each part has its own generator, so that its choices do
// not depend on timing.
func (t *trial) random(part string) *rand.Rand {
	return rand.New(rand.NewPCG(t.seed, uint64(crc32.ChecksumIEEE([]byte(part)))))
}

// subject is a client or a middleware under test. It has its own tenant, and its own bank: a fake server that records every
// charge that the work makes.
type subject struct {
	*trial
	program
	a, b                *process
	processes           []*process
	apiKey              string
	records             *syllecta.Client // reads from the cluster directly, bypassing the gateways
	bankServer, service *httptest.Server
	journal             journal
	timeline            timeline
	counter             atomic.Int64
	calls               sync.Map // by name
	orders              sync.Map // by key
	decisions           sync.Map // by the bank's idempotency key
	// customers waits for the calls that may outlast their episode. An episode is one fault together with the orders that
	// run into it.
	customers  sync.WaitGroup
	background sync.WaitGroup
}

func (s *subject) isProxy() bool { return s.name == "proxy" }

func (s *subject) other(p *process) *process {
	if p == s.a {
		return s.b
	}
	return s.a
}

// start starts the bank, the two client processes, and their gateways (proxies to the cluster that inject faults). The
// caller must call stop even if start returns an error.
func (s *subject) start() error {
	if err := s.open(); err != nil {
		return err
	}
	s.a = s.addProcess("a", s.command, shortLease)
	s.b = s.addProcess("b", s.command, longLease)
	s.a.env = append(s.a.env, "SYLLECTA_SERVER="+s.a.gateway.listen(false).URL+","+s.a.gateway.listen(false).URL)
	balancer := s.b.gateway.listen(true)
	ca := filepath.Join(s.dir, s.name+".pem")
	s.b.env = append(s.b.env, "SYLLECTA_SERVER="+balancer.URL, "SYLLECTA_CA_FILE="+ca)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: balancer.Certificate().Raw})
	if err := os.WriteFile(ca, certificate, 0o600); err != nil {
		return err
	}
	return errors.Join(s.a.start(), s.b.start())
}

// open starts the bank, and creates the tenant.
func (s *subject) open() (err error) {
	s.journal.stories = map[string]*story{}
	s.bankServer = httptest.NewServer(s.bank())
	s.service = httptest.NewServer(http.HandlerFunc(s.serve))
	if _, _, s.apiKey, err = s.cluster.NewTenant(s.ctx, types.NewTenant{}); err != nil {
		return err
	}
	s.records, err = syllecta.New(syllecta.WithServers(s.cluster.Servers), syllecta.WithAPIKey(s.apiKey))
	return err
}

// addProcess returns a new process. The caller must give it the address of its gateway, and start it.
func (s *subject) addProcess(name string, command []string, lease time.Duration) *process {
	p := &process{name: name, subject: s, command: command, lease: lease}
	p.gateway.process = p
	p.gateway.wire.open = map[*conn]bool{}
	p.env = []string{
		"PATH=" + os.Getenv("PATH"), "SYLLECTA_API_KEY=" + s.apiKey,
		fmt.Sprint("JUDGE_TIMEOUT_MS=", s.timeout.Milliseconds()), fmt.Sprint("JUDGE_LEASE_MS=", lease.Milliseconds()),
	}
	s.processes = append(s.processes, p)
	return p
}

func (s *subject) stop() {
	for _, p := range s.processes {
		if l := p.current.Load(); l != nil {
			l.Kill()
		}
		p.gateway.close()
	}
	s.bankServer.Close()
	s.service.Close()
	s.background.Wait()
}

// place registers an order, which is a payment that must be made once. It gives the order a key that begins with `name`, and
// starts the key's story, the list of its events in the journal.
//
// If the subject is a middleware, the order is always at-most-once. A middleware has no reconcile callback, so it cannot ask
// the bank whether an interrupted attempt has made the payment.
func (s *subject) place(name string, o order) order {
	o.key = fmt.Sprint(name, "-", s.counter.Add(1))
	o.atMostOnce = o.atMostOnce || s.serves
	o.repeatable = o.repeatable && !o.atMostOnce
	if o.atMostOnce {
		o.recipe = noRecipe
	}
	o.leaves = o.leaves && o.recipe == asking
	if o.lease == 0 {
		o.lease = shortLease
	}
	_, whole := o.response()
	proxiedStream := o.shape == stream && s.isProxy()
	s.journal.open(story{
		key:           o.key,
		atMostOnce:    o.atMostOnce,
		repeatable:    o.repeatable,
		protection:    o.protection(),
		declineIsSafe: o.listsDecline() || s.serves,
		hasBankKey:    o.recipe == withKeys || o.recipe == cardAsKey,
		paidWithin:    o.paidWithin(),
		triesTwice:    o.triesTwice,
		checksTime:    o.recipe == timed,
		replacesCards: o.recipe == asking || o.enforcesRule10,
		hasBooking:    o.recipe == asking,
		leaves:        o.leaves,
		long:          o.long,
		whole:         whole,
		isTooLarge:    o.shape == large,
		mustFinish:    o.shape == binary || o.shape == zeros || o.shape == latin1 || o.shape == large || proxiedStream,
		proxied:       s.isProxy(),
	})
	s.orders.Store(o.key, o)
	return o
}

func (s *subject) allOrders() (all []order) {
	for _, o := range s.orders.Range {
		all = append(all, o.(order))
	}
	return all
}

func (s *subject) callNamed(name string) *call {
	c, _ := s.calls.Load(name)
	return c.(*call)
}

func (s *subject) saw(o order, kinds ...kind) bool { return s.journal.story(o.key).has(kinds...) }

func (s *subject) spans() spans { return slices.Concat(s.timeline.all(), s.cluster.timeline.all()) }
