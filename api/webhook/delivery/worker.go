package delivery

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/listeners"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Outbox has the methods of *cluster.Node that a Worker uses while that node is the leader.
type Outbox interface {
	TakeGrownQueues(all bool) []fsm.SourceID
	ReadDue(id fsm.SourceID, read func(fsm.DueLog)) error
	EventToDeliver(tenant fsm.TenantID, id fsm.EventID) (*fsm.Event, error)
	NextEventDueMs() (dueMs int64, ok bool)
	ClusterNowMs() int64
	EventsChanged() <-chan struct{}
	Directory() *fsm.Directory
	Propose(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error)
}

// datedOutbox is an Outbox that knows the cluster's date. Date is optional, so that existing implementations of Outbox keep
// compiling.
type datedOutbox interface {
	Date() time.Time
}

var _ datedOutbox = (*cluster.Node)(nil)

// Config configures a Worker. Guard, Vault, Logger and Metrics are required.
type Config struct {
	Guard *Guard
	// Proxy carries all deliveries; nil connects directly.
	Proxy *Proxy
	// KeepLoopbackAnswers stores the answers of destinations on this machine, too. Otherwise only answers from public
	// addresses are stored.
	KeepLoopbackAnswers bool
	// KeepPrivateAnswers also stores the answers from the address ranges that Guard allows.
	KeepPrivateAnswers bool
	// Vault decrypts payloads and secrets. An event is not delivered as long as the vault lacks the key that decrypts it.
	Vault *envelope.Vault
	// Version is the release, which the User-Agent shows to destinations.
	Version string
	Logger  *slog.Logger
	Metrics prometheus.Registerer
}

// Worker delivers events while its node is the leader. A process needs only one.
type Worker struct {
	cfg        Config
	transports transports
	hub        listeners.Hub
	agent      string
	metrics    *metrics
	current    atomic.Pointer[term] // only Run sets it; nil while the node is not the leader

	// Tests change these.
	timeout  time.Duration // the default timeout of an attempt
	cooldown time.Duration // the longest pause of a destination's circuit breaker
	wall     func() time.Time
}

// New returns a worker that does nothing until Run. It fails if a required field is missing, or if its metrics are
// registered already.
func New(cfg Config) (*Worker, error) { return newWorker(cfg, nil) }

// newWorker is like New. If roots is not nil, the worker trusts those certificate authorities instead of the system's.
func newWorker(cfg Config, roots *x509.CertPool) (*Worker, error) {
	if cfg.Guard == nil || cfg.Vault == nil || cfg.Logger == nil || cfg.Metrics == nil {
		return nil, errors.New("delivery: Guard, Vault, Logger and Metrics are required")
	}
	w := &Worker{
		cfg:        cfg,
		transports: newTransports(cfg.Guard, roots).through(cfg.Proxy, cfg.Guard),
		agent:      "Syllecta-Webhooks/" + cfg.Version,
		timeout:    AttemptTimeout,
		cooldown:   breakerCooldown,
		wall:       time.Now,
	}
	var err error
	if w.metrics, err = newMetrics(cfg.Metrics, w); err != nil {
		return nil, err
	}
	return w, nil
}

// Run delivers the outbox's events until ctx ends. The caller must end ctx when the node steps down as leader. Run then
// cancels the running attempts without recording them in the log, and the next leader repeats them. All goroutines have
// ended when Run returns. Calls of Run must not overlap. A restore needs a new call, as with cluster.Config.OnLeader.
func (w *Worker) Run(ctx context.Context, outbox Outbox) {
	t := newTerm(ctx, w, outbox)
	w.current.Store(t)
	defer w.current.Store(nil)
	t.running.Go(func() { w.hub.Run(ctx, outbox) })
	t.run()
	w.transports.close()
}

// date returns the time with which deliveries are signed. It prefers the cluster's date, because a destination rejects a
// signature whose timestamp is a few minutes off, and this node's wall clock may be wrong.
func (w *Worker) date() time.Time {
	if t := w.current.Load(); t != nil {
		if outbox, ok := t.outbox.(datedOutbox); ok {
			return outbox.Date()
		}
	}
	return w.wall()
}

// Listeners returns the value for api.Config.Listeners, through which listeners get this worker's attempts.
func (w *Worker) Listeners() *listeners.Hub { return &w.hub }
