package once

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// maxSavedOutputBytes limits the output that `syllecta once` saves, counting stdout and stderr together.
const maxSavedOutputBytes = 200_000

// savedRun is the JSON body that `syllecta once` saves in the record.
type savedRun struct {
	ExitCode uint8 `json:"exitCode"`
	// Error is the message of a saved failure. The client libraries look for the message in this field.
	Error        string       `json:"error,omitzero"`
	OmittedBytes int          `json:"omittedBytes,omitzero"`
	Output       []outputPart `json:"output"`
}

// outputPart is a stretch of output that a command wrote to one stream, without a write to the other stream in between. It
// is saved as Text if it is valid UTF-8, so that people can read the record, and as Bytes otherwise.
type outputPart struct {
	Stderr bool   `json:"stderr,omitzero"`
	Text   string `json:"text,omitzero"`
	Bytes  []byte `json:"base64,omitzero"`
}

// outputTail is the end of a command's output.
type outputTail struct {
	Parts   []outputPart // these use Bytes, never Text
	Size    int          // the bytes in Parts
	Omitted int          // the bytes that were dropped before Parts
}

func (o *outputTail) add(b []byte, stderr bool) {
	if len(o.Parts) == 0 || o.Parts[len(o.Parts)-1].Stderr != stderr {
		o.Parts = append(o.Parts, outputPart{Stderr: stderr})
	}
	last := &o.Parts[len(o.Parts)-1]
	last.Bytes = append(last.Bytes, b...)
	o.Size += len(b)
	o.keep(maxSavedOutputBytes)
}

// keep drops the oldest output until at most size bytes are left. It does not split a UTF-8 character.
func (o *outputTail) keep(size int) {
	for o.Size > size {
		first := o.Parts[0].Bytes
		n := min(o.Size-size, len(first))
		limit := min(n+utf8.UTFMax-1, len(first))
		for n < limit && !utf8.RuneStart(first[n]) {
			n++
		}

		o.Size -= n
		o.Omitted += n
		o.Parts[0].Bytes = first[n:]
		if n == len(first) {
			o.Parts = o.Parts[1:]
		}
	}
}

// save completes the record with the exit code and the output.
//
// The result may be refused as too large, because JSON makes the output longer and the tenant's plan may have a low limit. save
// then drops output and tries again. As a last resort it saves only the status, because the command must not run again.
func (o *outputTail) save(ctx context.Context, lock *client.Lock, exitCode int) error {
	status := int64(http.StatusOK)
	if exitCode != exitOK {
		status = http.StatusInternalServerError
	}

	for {
		body, err := json.Marshal(o.asRun(exitCode))
		if err != nil {
			return err
		}
		err = lock.Complete(ctx, types.Result{Status: status, Body: body})
		refusal, ok := errors.AsType[*client.Error](err)
		if !ok || !refusesBody(refusal) {
			return err
		}

		if o.Size == 0 {
			return lock.Complete(ctx, types.Result{Status: status, Body: []byte("null")})
		}
		o.keep(int(0.9 * fractionThatFits(refusal, len(body)) * float64(o.Size)))
	}
}

// asRun returns the output and the exit code in the form in which they are saved.
func (o *outputTail) asRun(exitCode int) savedRun {
	run := savedRun{ExitCode: uint8(exitCode), OmittedBytes: o.Omitted, Output: []outputPart{}}
	if exitCode != exitOK {
		run.Error = fmt.Sprintf("the command has exited with %d", exitCode)
	}
	for _, part := range o.Parts {
		if utf8.Valid(part.Bytes) {
			part.Text = string(part.Bytes)
			part.Bytes = nil
		}
		run.Output = append(run.Output, part)
	}
	return run
}

// refusesBody reports whether an error response may be caused by the size or the content of the result.
func refusesBody(refusal *client.Error) bool {
	return refusal.Status == http.StatusRequestEntityTooLarge || refusal.Status == http.StatusBadRequest
}

// fractionThatFits estimates which fraction of a refused body would be accepted.
func fractionThatFits(refusal *client.Error, bodyBytes int) float64 {
	switch {
	case refusal.Status == http.StatusBadRequest: // A proxy objects to the text itself, whatever its length.
		return 0
	case refusal.Limit > 0:
		return min(1, float64(refusal.Limit)/float64(bodyBytes))
	default: // The response of a proxy names no limit.
		return 1
	}
}

// replayRun prints the saved output and returns the saved exit code.
func (call *Call) replayRun(record *types.Record) (int, error) {
	var run savedRun
	if json.Unmarshal(record.Body, &run) != nil {
		// `syllecta once` did not write this body: an operator has completed the record. Only the record's status counts.
		run = savedRun{}
	}
	if run.ExitCode == exitOK && record.Status >= http.StatusBadRequest {
		return exitFailure, fmt.Errorf("the saved result is a failure with status %d", record.Status)
	}
	return call.printRun(run)
}

func (call *Call) printRun(run savedRun) (int, error) {
	if run.OmittedBytes > 0 {
		fmt.Fprintf(call.Stderr, "syllecta: the first %d bytes of the output were not saved\n", run.OmittedBytes)
	}
	for _, part := range run.Output {
		to := call.Stdout
		if part.Stderr {
			to = call.Stderr
		}
		if _, err := to.Write(append(part.Bytes, part.Text...)); err != nil {
			return 0, fmt.Errorf("the result is saved, but cannot be printed: %w", err)
		}
	}
	return int(run.ExitCode), nil
}
