package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

const (
	codeValueNotKept = "value_not_kept"
	// maxReasonBytes limits the length of the text that says why a value could not be saved.
	maxReasonBytes = 200
	// maxMessageBytes is the length to which the client shortens the message of a [Final] error, if the cluster refuses to
	// save the whole message.
	maxMessageBytes = 1 << 10
	// maxValueBytes is the size of the largest value that a cluster can be configured to keep.
	maxValueBytes = 1 << 20
)

// failureBody is the body of a record that holds a failure. The clients of all languages use this format.
type failureBody struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"`
}

func (b failureBody) encode() []byte {
	body, _ := json.Marshal(b) // cannot fail, and replaces invalid UTF-8
	return body
}

// savedFailure returns the error that a record with a status of 400 or more stands for.
func savedFailure(r *types.Record) error {
	var body failureBody
	err := json.Unmarshal(r.Body, &body)
	switch {
	case r.Status == http.StatusGone && (body.Code == codeValueNotKept || string(r.Body) == "null"):
		return fmt.Errorf("%w%s", ErrValueNotKept, strings.TrimPrefix(body.Error, ErrValueNotKept.Error()))
	case err != nil || body.Error == "":
		return Final(fmt.Errorf("the saved result is a failure with status %d", r.Status))
	default:
		return Final(errors.New(body.Error))
	}
}

// saveValue completes the record with an encoded value. If the value could not be encoded, is too large, or is refused by
// the cluster, saveValue saves a note that says so instead. encodeErr is the encoder's error, or nil.
func (l *Lock) saveValue(ctx context.Context, body []byte, encodeErr error) (kept bool, err error) {
	ctx = context.WithoutCancel(ctx)
	timeout := min(reportTimeout, l.client.timeout)
	slot := l.client.intake.enterSave(ctx, l.held.Scope, len(body), timeout)
	defer func() { l.client.intake.leave(slot, err) }()
	ctx, cancel := context.WithTimeout(ctx, timeout-slot.spent)
	defer cancel()

	bare := types.Result{Status: http.StatusGone} // the last resort, if the cluster refuses even the note
	var reason error
	switch {
	case encodeErr != nil:
		reason = encodeErr
	case len(body) > maxValueBytes:
		reason = errTooLarge
	default:
		l.kept.Store(true)
		err := l.put(ctx, l.client, types.Result{Body: body})
		if !refusesBody(err) {
			if isInconclusive(err) {
				note := notKept(errors.New("the cluster rejected it"))
				l.saveLater(ctx, []types.Result{{Body: body}, note, bare})
			}
			return err == nil, unsaved(err)
		}
		reason = err
	}

	err = l.save(ctx, notKept(reason), bare)
	l.warn("syllecta: the work is done, but its value was not kept; later callers get ErrValueNotKept",
		"reason", cut(reason.Error(), maxReasonBytes))
	return false, unsaved(err)
}

// inSaveSlot calls save when it is the turn of a result of that size: see the type intake.
func (l *Lock) inSaveSlot(ctx context.Context, bytes int, save func(context.Context) error) (err error) {
	c := l.client
	slot := c.intake.enterSave(ctx, l.held.Scope, bytes, c.timeout)
	defer func() { c.intake.leave(slot, err) }()
	if _, bounded := ctx.Deadline(); !bounded && slot.spent > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout-slot.spent)
		defer cancel()
	}
	return save(ctx)
}

// notKept returns the result that is saved in place of a value that cannot be kept.
func notKept(reason error) types.Result {
	note := failureBody{ErrValueNotKept.Error() + ": " + cut(reason.Error(), maxReasonBytes), codeValueNotKept}
	return types.Result{Status: http.StatusGone, Body: note.encode()}
}

// saveFailure completes the record with a [Final] error. If the cluster refuses the error's message, saveFailure tries a
// shortened message, and then no message at all.
func (l *Lock) saveFailure(ctx context.Context, failure error) error {
	whole := failureBody{Error: failure.Error()}.encode()
	shortened := failureBody{Error: cut(failure.Error(), maxMessageBytes)}.encode()

	var results []types.Result
	for _, body := range [][]byte{whole, shortened, nil} {
		if len(body) <= maxValueBytes {
			results = append(results, types.Result{Status: http.StatusInternalServerError, Body: body})
		}
	}
	return unsaved(l.save(ctx, results...))
}

// errTooLarge is the client's own refusal of a value above maxValueBytes. The server would cut off such an upload, and that
// would look like an outage.
var errTooLarge = &Error{Problem: types.Problem{Status: http.StatusRequestEntityTooLarge, Title: "it is larger than a record can be"}}

// save tries the given results in order, and completes the record with the first one that the cluster accepts. Each result
// must pass checkJSON.
func (l *Lock) save(ctx context.Context, results ...types.Result) error {
	l.kept.Store(true)
	l.saves.Add(1)
	left, err := l.putFirst(ctx, l.client, results)
	if isInconclusive(err) {
		l.saveLater(ctx, left)
	}
	return err
}

// saveLater retries a save in the background. The cluster accepts a result even after the lease has expired, until another caller
// takes over.
func (l *Lock) saveLater(ctx context.Context, results []types.Result) {
	until := time.Now().Add(max(l.wholeLease(), defaultLease))
	r := &report{scope: l.held.Scope, key: l.held.Key, until: until, isSave: true}

	// Copy the results, because the caller may reuse its buffers.
	results = slices.Clone(results)
	for i, result := range results {
		results[i].Headers = slices.Clone(result.Headers)
		results[i].Body = slices.Clone(result.Body)
		r.bytes += len(result.Headers) + len(result.Body)
	}

	ctx = context.WithoutCancel(ctx)
	number := l.saves.Load()
	r.attempt = func() progress {
		if l.saves.Load() != number { // a later save has replaced this one
			return reportDone
		}
		var err error
		results, err = l.putFirst(ctx, l.client.withoutRetries(), results)
		if err != nil && !isInconclusive(err) {
			l.warn("syllecta: the work is done, but the cluster rejected its result", "error", err)
		}
		return progressOf(err)
	}
	l.client.later(r)
}

// putFirst tries to save the results in order, and moves on to the next result only if the cluster refuses the body of the
// current one. It returns the error of its last request. It also returns the results that a retry should use: the one that
// was sent last, and those after it.
func (l *Lock) putFirst(ctx context.Context, via *Client, results []types.Result) ([]types.Result, error) {
	for ; ; results = results[1:] {
		if err := l.put(ctx, via, results[0]); !refusesBody(err) || len(results) == 1 {
			return results, err
		}
	}
}

func (l *Lock) put(ctx context.Context, via *Client, r types.Result) error {
	err := via.sendSave(ctx, &types.Completion{
		Scope: l.held.Scope, Key: l.held.Key, Token: l.held.Token,
		Status: cmp.Or(r.Status, http.StatusOK), Headers: r.Headers, Body: r.Body, TTLSeconds: r.TTLSeconds,
	})
	if errors.Is(err, ErrCompleted) {
		return fmt.Errorf("%w: %w", ErrLockLost, err)
	}
	if err == nil {
		l.settled.Store(true)
	}
	return err
}

func refusesBody(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Status == http.StatusBadRequest || e.Status == http.StatusRequestEntityTooLarge)
}

// unsaved turns an error from saving a result into the error for the caller. The work is done, so the lock must not be
// released after this error.
func unsaved(err error) error {
	if err == nil || errors.Is(err, ErrLockLost) {
		return err
	}
	return fmt.Errorf("%w: the work is done, but its result may not have been saved: %w", ErrOutcomeUnknown, err)
}

// cut shortens text to at most n bytes, and removes invalid UTF-8.
func cut(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }
