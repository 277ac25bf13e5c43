// Package idempotency is net/http middleware for the header Idempotency-Key, as draft-ietf-httpapi-idempotency-key-header
// describes it. Of all requests with the same key, the handler gets one. The others get its response.
//
// docs/CLIENTS.md lists each kind of request with its response.
package idempotency

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

const (
	draftURL = "https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/"
	// The cluster's limits. New checks them, so that a mistake stops the program and not each request.
	maxScopeBytes = 128
	maxLease      = 24 * time.Hour
	// saveTimeout limits how long a response waits until it is saved.
	saveTimeout = 10 * time.Second
)

// Config configures the middleware. Scope and Principal are required.
type Config struct {
	// Scope groups the keys, such as "payments". Keep it when you rename a route.
	Scope string
	// Principal names the authenticated customer. Requests with the same principal can get each other's responses.
	// If it returns "", the response is 500.
	Principal func(*http.Request) string
	// Methods are the methods to protect. The default is POST and PATCH.
	Methods []string
	// Required refuses a request without a key. By default the handler runs unprotected.
	Required bool
	// Wait is how long a request waits for the handler of an earlier one with its key, before it gets 409.
	Wait time.Duration
	// KeepServerErrors saves 5xx responses, too. Choose it if a handler that failed may have charged.
	KeepServerErrors bool
	// AtMostOnce does not run the handler again after a panic, the death of its process, or a failure that ReleaseStatuses does not
	// name. The key then gets 409 until somebody completes or deletes its record, or TTL ends.
	AtMostOnce bool
	// FailOpen runs the handler unprotected if the cluster cannot be reached or a limit of the plan is used up.
	FailOpen bool
	// Lease is how long a key stays locked after its process has died. The default is the cluster's, a minute.
	Lease time.Duration
	// TTL is how long a response is kept. The default is the cluster's, a day.
	TTL time.Duration
	// Fingerprint returns a text that is equal for equal requests. It gets the first MiB of the body, and must leave r.Body to the
	// handler. The default has method, path, query, Content-Type and the whole body, but neither the order of fields nor the
	// boundary of a multipart form.
	Fingerprint func(r *http.Request, body []byte) string
	// DocsURL is the type of all problems: your page about idempotency keys. The default is the draft.
	DocsURL string
	// Logger gets the cluster's errors, which customers never see. The default is slog.Default().
	Logger *slog.Logger
	// ReleaseStatuses names the failures, of 408 and 500 to 599, that prove that nothing happened. With AtMostOnce, only these release
	// the key, and every other failure counts as a crash. Give an empty list if no failure proves that. With nil, the middleware guesses.
	ReleaseStatuses []int
	// StreamTimeout is how long the handler of a response in parts goes on after its customer has left, without errors from its writes.
	// A customer whose slow reading has held the handler up for that long in all is cut off, and counts as gone.
	// By default the handler gets 3 seconds, or none for text/event-stream, and only the server's WriteTimeout cuts a customer off.
	StreamTimeout time.Duration
}

// New returns a function that protects a handler. Put it inside authentication, compression and timeouts.
//
// A protected handler goes on when the customer disconnects, so that the retry finds its response. Its context ends with the
// request's deadline, when the lock is lost, or when the customer has left a streamed response for [Config.StreamTimeout].
//
// A save that meets an outage goes on in the background, so call [client.Client.Flush] after the server's Shutdown.
func New(c *client.Client, config Config) (func(http.Handler) http.Handler, error) {
	switch {
	case c == nil:
		return nil, errors.New("idempotency: the client is nil")
	case config.Scope == "" || len(config.Scope) > maxScopeBytes:
		return nil, fmt.Errorf("idempotency: Scope must have 1 to %d bytes", maxScopeBytes)
	case config.Principal == nil:
		return nil, errors.New("idempotency: Principal is required, so that a saved response never reaches another customer")
	case config.Lease != 0 && (config.Lease < time.Second || config.Lease > maxLease):
		return nil, fmt.Errorf("idempotency: Lease is %s; it must be between a second and a day", config.Lease)
	case config.TTL < 0 || config.Wait < 0:
		return nil, errors.New("idempotency: TTL and Wait must be 0 or more")
	case config.StreamTimeout < 0:
		return nil, errors.New("idempotency: StreamTimeout must be 0 or more")
	}
	if err := config.checkReleaseStatuses(); err != nil {
		return nil, err
	}
	config.ReleaseStatuses = slices.Clone(config.ReleaseStatuses)
	config.DocsURL = cmp.Or(config.DocsURL, draftURL)
	config.Logger = cmp.Or(config.Logger, slog.Default()).With("scope", config.Scope)
	config.Methods = strings.Fields(strings.ToUpper(cmp.Or(strings.Join(config.Methods, " "), "POST PATCH")))
	late, guessed := new(sync.Map), new(sync.Once)
	return func(next http.Handler) http.Handler { return &middleware{config, c, next, late, guessed} }, nil
}

type middleware struct {
	Config
	client *client.Client
	next   http.Handler
	late   *sync.Map // by key, a channel that is closed when reportLate has ended

	guessed *sync.Once // logs the warning of warnOfGuess
}

func (m *middleware) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	lines := r.Header.Values("Idempotency-Key")
	if !slices.Contains(m.Methods, r.Method) || len(lines) == 0 && !m.Required {
		m.next.ServeHTTP(w, r)
		return
	}
	key, err := parseKey(lines)
	if err != nil {
		m.refuse(w, http.StatusBadRequest, err.Error())
		return
	}
	r, body, err := peekBody(r)
	if err != nil {
		m.refuseBody(w, err)
		return
	}
	principal := m.Principal(r)
	if principal == "" { // all customers would share their keys
		m.Logger.ErrorContext(r.Context(), "the principal is empty; authenticate before the idempotency middleware")
		m.refuse(w, http.StatusInternalServerError, "the Idempotency-Key belongs to no customer; nothing was done")
		return
	}
	key = recordKey(principal, key)
	if m.heldOutside(r, key) {
		m.next.ServeHTTP(w, r)
		return
	}

	// A claim that ended with the customer's connection could leave a lock without a holder.
	ctx, cancel := withDeadlineOnly(r.Context())
	defer cancel()
	m.awaitLate(ctx, key)
	for claims := 1; ; claims++ {
		claim, err := m.claim(ctx, r, body, key)
		if claim.Lock != nil {
			if err = m.run(ctx, w, r, body, key, claim.Lock); err == nil {
				return
			}
			if !m.failsOpen(ctx, err) {
				giveBack(ctx, claim.Lock)
			}
		}
		switch {
		case errors.Is(err, client.ErrLockLost) && claims < maxClaims:
			continue
		case err != nil:
			m.claimFailed(w, r, key, err)
		case claim.Record != nil:
			m.replay(w, r, body, key, claim.Record)
		default:
			m.postpone(w, http.StatusConflict, claim.RetryAfter, "a request with this Idempotency-Key is still running; retry later")
		}
		return
	}
}

// replay sends the saved response, unless that belongs to a request which only begins like this one.
func (m *middleware) replay(w http.ResponseWriter, r *http.Request, body *upload, key string, record *types.Record) {
	if saved := savedRequest(record); saved != "" && m.Fingerprint == nil {
		if err := body.skip(func(int) bool { return true }); err != nil {
			m.refuseBody(w, err)
			return
		}
		if body.sum() != saved {
			m.claimFailed(w, r, key, client.ErrFingerprintMismatch)
			return
		}
	}
	if err := replay(w, r, record); err != nil {
		m.Logger.ErrorContext(r.Context(), "cannot replay the saved response", "key", key, "error", err)
		m.refuse(w, http.StatusInternalServerError, "the request was processed before, but its response cannot be read")
	}
}

func withDeadlineOnly(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithDeadline(context.WithoutCancel(ctx), deadline)
	}
	return context.WithCancel(context.WithoutCancel(ctx))
}

func isOutage(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrUsageLimit) || errors.Is(err, client.ErrRateLimited) ||
		client.CodeOf(err) == "storage_full"
}

// failsOpen reports whether the handler runs unprotected after err. A wrong API key must not turn the protection off.
func (m *middleware) failsOpen(ctx context.Context, err error) bool {
	return m.FailOpen && isOutage(err) && !pastDeadline(ctx)
}

func (m *middleware) claimFailed(w http.ResponseWriter, r *http.Request, key string, err error) {
	switch {
	case errors.Is(err, client.ErrFingerprintMismatch):
		m.refuse(w, http.StatusUnprocessableEntity, "this Idempotency-Key was used for another request; send a new key")
	case errors.Is(err, client.ErrOutcomeUnknown) && !isOutage(err):
		m.postpone(w, http.StatusConflict, time.Minute, "a request with this Idempotency-Key was interrupted, and its outcome is unknown")
	case m.failsOpen(r.Context(), err):
		m.Logger.WarnContext(r.Context(), "cannot claim the key; the handler runs unprotected", "key", key, "error", err)
		m.next.ServeHTTP(w, r)
	default:
		m.Logger.ErrorContext(r.Context(), "cannot claim the key", "key", key, "error", err)
		var retryAfter time.Duration
		if e, ok := errors.AsType[*client.Error](err); ok {
			retryAfter = e.RetryAfter
		}
		m.postpone(w, http.StatusServiceUnavailable, retryAfter, "the Idempotency-Key cannot be checked now; retry with the same key")
	}
}

// pastDeadline tells a request that ran out of time while it waited for another one from an outage.
func pastDeadline(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) <= 0
}

// run calls the handler, reports its response to the cluster, and sends it. After a panic, the lease expires.
// An error means that the lease could not be confirmed, and that the handler has not begun.
func (m *middleware) run(ctx context.Context, out http.ResponseWriter, r *http.Request, body *upload, key string, lock *client.Lock) error {
	w := &recorder{ResponseWriter: out, outer: out.Header().Clone()}
	if err := lock.Confirm(ctx); err != nil {
		return err
	}
	ctx = context.WithValue(ctx, lockKey{}, lock)
	ctx, interrupt := context.WithCancel(context.WithValue(ctx, m.heldKey(r, key), lock))
	defer interrupt()
	working, stop := lock.KeepAlive(ctx)
	defer func() {
		if w.late == nil {
			stop()
		}
		w.left = w.late != nil || !w.ended // after a panic, Echo writes its 500 here
	}()
	var calls callWatch
	if m.AtMostOnce { // after KeepAlive, because a renewal is no call of the handler
		working = calls.in(working)
	}
	customer, leave := context.WithCancel(r.Context())
	defer leave()
	if m.StreamTimeout > 0 {
		w.ResponseWriter, w.writesOn = &timedWriter{ResponseWriter: out, left: m.StreamTimeout, failed: leave}, true
	}
	w.watch = &timeoutWatch{Context: working}
	began := time.Now()
	w.onSend = func() {
		body.gap.Store(r.ProtoMajor == 1) // its server discards unread bytes when the response begins
		interruptAfter(customer, ctx, m.grace(w.header), interrupt)
	}
	m.next.ServeHTTP(w, r.WithContext(w.watch))
	w.watch.took = time.Since(began)
	w.adopt(out)
	w.end(r.Method)
	if w.status == 0 && working.Err() != nil { // the handler gave up, which must not be saved as an empty 200
		m.postpone(w.ResponseWriter, http.StatusServiceUnavailable, 0, "the request was interrupted; retry with the same key")
		return nil
	}
	if w.status == 0 && body.broken.Load() {
		m.refuse(w, http.StatusBadRequest, "the body is incomplete")
	}
	if w.status == 0 && underEcho() {
		body.drain(out)
		m.reportLate(r.Context(), attempt{key, lock, body.sum(), &calls}, w, stop)
		w.late.overhear(out)
		return nil
	}
	w.WriteHeader(http.StatusOK)
	// A complaint about half a body must not become the response to the retry, which has the same fingerprint.
	cutOff := body.broken.Load() && w.status >= http.StatusBadRequest && w.status < http.StatusInternalServerError
	if w.status < http.StatusBadRequest {
		body.drain(out)
	}

	m.report(working, attempt{key, lock, body.sum(), &calls}, w, cutOff)
	w.onSend = func() {} // nothing is left to interrupt, and watching the customer costs a goroutine
	w.send()
	return nil
}

// attempt is one run of the handler.
type attempt struct {
	key     string
	lock    *client.Lock
	request string // the hash of its canonical form
	calls   *callWatch
}

// report saves the handler's response, or ends the lock as that response asks.
func (m *middleware) report(working context.Context, a attempt, w *recorder, cutOff bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(working), saveTimeout)
	defer cancel()
	switch {
	case m.keeps(w.status, w.header) && !cutOff:
		if err := w.save(ctx, a.lock, a.request); err != nil {
			m.Logger.ErrorContext(ctx, "cannot save the response; unless a save in the background succeeds, the handler may run twice", "key", a.key, "error", err)
		}
	case errors.Is(context.Cause(working), client.ErrLockLost): // the lapsed lock shows that the work may be half done
	case m.countsAsCrash(working, a, w.status):
	case w.watch.mayStillRun(w.status):
		m.Logger.WarnContext(ctx, "the handler may still run after a timeout, so the key stays locked until the lease expires; "+
			"put the timeout outside the idempotency middleware", "key", a.key)
	default:
		m.warnOfGuess(ctx, w.status)
		if err := a.lock.Release(ctx); err != nil {
			m.Logger.WarnContext(ctx, "cannot release the key", "key", a.key, "error", err)
		}
	}
}

// keeps reports whether a response is final. The others ask for the request again.
func (m *middleware) keeps(status int, header http.Header) bool {
	switch status {
	case http.StatusTemporaryRedirect, http.StatusPermanentRedirect, http.StatusUnauthorized, http.StatusProxyAuthRequired,
		http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusUpgradeRequired,
		http.StatusTooManyRequests:
		return false
	case http.StatusConflict:
		return header.Get("Retry-After") == ""
	default:
		return status < http.StatusInternalServerError || m.KeepServerErrors
	}
}

// refuseBody responds to a request whose body cannot be read.
func (m *middleware) refuseBody(w http.ResponseWriter, err error) {
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		m.refuse(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is larger than %d bytes", large.Limit))
	} else {
		m.refuse(w, http.StatusBadRequest, "the body is incomplete; nothing was done")
	}
}

// postpone sends a problem with Retry-After.
func (m *middleware) postpone(w http.ResponseWriter, status int, retryAfter time.Duration, detail string) {
	w.Header().Set("Retry-After", strconv.Itoa(max(1, int((retryAfter+time.Second-1)/time.Second))))
	m.refuse(w, status, detail)
}

// refuse sends a problem of RFC 9457.
func (m *middleware) refuse(w http.ResponseWriter, status int, detail string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]any{"type": m.DocsURL, "title": http.StatusText(status), "status": status, "detail": detail})
}
