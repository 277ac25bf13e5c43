package client

import (
	"context"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// maxCauses limits how many wrapped errors the client examines, because they may form a cycle.
const maxCauses = 256

// causes returns err and the errors that it wraps, the outer ones first.
func causes(err error) []error {
	all := []error{err}
	for i := 0; i < len(all); i++ {
		var inner []error
		switch e := all[i].(type) {
		case interface{ Unwrap() []error }:
			inner = e.Unwrap()
		case interface{ WrappedErrors() []error }: // hashicorp/go-multierror
			inner = e.WrappedErrors()
		case interface{ Unwrap() error }:
			inner = []error{e.Unwrap()}
		case interface{ Cause() error }: // pkg/errors
			inner = []error{e.Cause()}
		case interface{ OrigErr() error }: // version 1 of the SDK of AWS
			inner = []error{e.OrigErr()}
		}
		for _, e := range inner {
			if e != nil && len(all) < maxCauses {
				all = append(all, e)
			}
		}
	}
	return all
}

// interrupts reports whether err is or wraps a network error, an I/O error, a timeout, a cancellation or a parse error. Such
// an error leaves open whether the work took effect. For example, a bank may have charged a card although its response was
// lost. An error with too many causes to examine counts as an interruption, too.
func interrupts(err error) bool {
	all := causes(err)
	return len(all) == maxCauses || slices.ContainsFunc(all, isInterruption)
}

// isInterruption examines one error, without unwrapping it.
func isInterruption(err error) bool {
	switch e := err.(type) {
	case *url.Error:
		return e.Op != "parse"
	case net.Error, *fs.PathError, *os.LinkError, *os.SyscallError: // syscall.Errno is a net.Error
		return true
	case interface{ Timeout() bool }:
		if e.Timeout() {
			return true
		}
	case interface{ SQLState() string }: // PostgreSQL: a broken connection, a cancelled statement, a shutdown
		if state := e.SQLState(); strings.HasPrefix(state, "08") || strings.HasPrefix(state, "57") {
			return true
		}
	}
	return isKnownInterruption(err) ||
		soundsInterrupted(err.Error()) ||
		hasAmbiguousStatus(err) ||
		parserType.MatchString(reflect.TypeOf(err).String())
}

// isKnownInterruption reports whether err matches an error in the list interruptions. Unlike errors.Is, it does not unwrap
// err.
func isKnownInterruption(err error) bool {
	matcher, hasIs := err.(interface{ Is(error) bool })
	return slices.ContainsFunc(interruptions, func(known error) bool {
		return err == known || (hasIs && matcher.Is(known))
	})
}

// parserType matches the names of the error types of the JSON and XML parsers, and of libraries that imitate them. A parse
// error counts as an interruption because a gateway may have sent its error page in place of the expected response.
var parserType = regexp.MustCompile(`\.(Syntax|Syntactic|Semantic|Unmarshal|UnmarshalType|MismatchType|Deserialization)Error$`)

// hasAmbiguousStatus reports whether err is an SDK's error for an HTTP status of 408 or 5xx. Such a status leaves open whether the
// request took effect.
func hasAmbiguousStatus(err error) bool {
	status, _ := exportedField(err, "HTTPStatusCode").(int) // Stripe
	if response, _ := exportedField(err, "Response").(*http.Response); response != nil {
		status = response.StatusCode
	} else if e, ok := err.(interface{ HTTPStatusCode() int }); ok { // AWS
		status = e.HTTPStatusCode()
	}
	if status == http.StatusRequestTimeout || status >= http.StatusInternalServerError {
		return true
	}

	// A field named StatusCode is not specific to SDKs: the calling program's own errors often have one, with the value 500.
	// So in that field, only the gateway statuses 502 and 504 count as ambiguous.
	own, _ := exportedField(err, "StatusCode").(int)
	return own == http.StatusBadGateway || own == http.StatusGatewayTimeout
}

// exportedField returns the value of a field of err, or nil if err has no such field.
func exportedField(err error, name string) any {
	v := reflect.Indirect(reflect.ValueOf(err))
	if v.Kind() != reflect.Struct {
		return nil
	}
	field, ok := v.Type().FieldByName(name)
	if !ok {
		return nil
	}
	value, unreachable := v.FieldByIndexErr(field.Index)
	if unreachable != nil || !value.CanInterface() {
		return nil
	}
	return value.Interface()
}

var interruptions = []error{
	context.Canceled, context.DeadlineExceeded, io.ErrShortWrite, io.ErrNoProgress, http.ErrHandlerTimeout,
	ErrUnavailable, ErrOutcomeUnknown, ErrLockLost,
}

// soundsInterrupted recognises an interruption by its message. That covers errors that %v has turned into text, and errors whose
// types this package cannot import.
func soundsInterrupted(message string) bool {
	lastPart := message[strings.LastIndexByte(message, ':')+1:]
	switch strings.TrimSpace(lastPart) {
	case "EOF", "invalid connection", "conn closed": // the last two come from the MySQL driver and from pgx
		return true
	}
	return slices.ContainsFunc(interruptionPhrases, func(phrase string) bool { return strings.Contains(message, phrase) })
}

var interruptionPhrases = []string{
	"context canceled", "context deadline exceeded", "Client.Timeout", "signal: killed",
	"unexpected EOF", "i/o timeout", "input/output error", "broken pipe", "closed pipe", "closed network connection",
	"connection reset", "connection refused", "connection timed out", "connection abort", "dial tcp", "read tcp", "write tcp",
	"net/http: ", "http2: ", "http: server closed", "stream error: stream ID", "tls: ",
	"code = Canceled", "code = DeadlineExceeded", "code = Unavailable", "code = Internal", // gRPC
	"looking for beginning of", "after top-level value", " in literal ", "unexpected end of JSON",
	"json: cannot unmarshal", "error found in #",
	"XML syntax error", "expected element type", "invalid wire-format", "gzip: invalid", "zlib: invalid", "flate: corrupt",
	"driver: bad connection", "sql: connection is already closed",
}
