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

// maxCauses bounds the search in an error, whose causes may form a cycle.
const maxCauses = 256

// causes returns an error and those that it wraps, the outer ones first.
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

// interrupts reports whether an error is a failure of network, I/O, time, cancellation or a parser. That says nothing about the effect:
// the bank may have charged. An error with too many causes to look at counts as one.
func interrupts(err error) bool {
	all := causes(err)
	return len(all) == maxCauses || slices.ContainsFunc(all, isInterruption)
}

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
	is, hasIs := err.(interface{ Is(error) bool })
	return slices.ContainsFunc(interruptions, func(known error) bool { return err == known || hasIs && is.Is(known) }) ||
		soundsInterrupted(err.Error()) || hasDoubtfulStatus(err) || parserType.MatchString(reflect.TypeOf(err).String())
}

// parserType matches the errors of the parsers of JSON and XML, and of the libraries that imitate them. A parser fails on a gateway's page.
var parserType = regexp.MustCompile(`\.(Syntax|Syntactic|Semantic|Unmarshal|UnmarshalType|MismatchType|Deserialization)Error$`)

// hasDoubtfulStatus reports whether an SDK has made the error of a 408 or 5xx, which says nothing about the effect. The program's own
// errors often have a StatusCode of 500, so there only a gateway's statuses count.
func hasDoubtfulStatus(err error) bool {
	field := func(name string) any {
		if v := reflect.Indirect(reflect.ValueOf(err)); v.Kind() == reflect.Struct {
			if f, ok := v.Type().FieldByName(name); ok {
				if v, err := v.FieldByIndexErr(f.Index); err == nil && v.CanInterface() {
					return v.Interface()
				}
			}
		}
		return nil
	}
	status, _ := field("HTTPStatusCode").(int) // Stripe
	if response, _ := field("Response").(*http.Response); response != nil {
		status = response.StatusCode
	} else if e, ok := err.(interface{ HTTPStatusCode() int }); ok { // AWS
		status = e.HTTPStatusCode()
	}
	own, _ := field("StatusCode").(int)
	return status == http.StatusRequestTimeout || status >= http.StatusInternalServerError ||
		own == http.StatusBadGateway || own == http.StatusGatewayTimeout
}

var interruptions = []error{
	context.Canceled, context.DeadlineExceeded, io.ErrShortWrite, io.ErrNoProgress, http.ErrHandlerTimeout,
	ErrUnavailable, ErrOutcomeUnknown, ErrLockLost,
}

// soundsInterrupted finds the errors that %v has turned into text, and those whose types this package cannot import.
func soundsInterrupted(message string) bool {
	last := message[strings.LastIndexByte(message, ':')+1:]
	return slices.Contains([]string{"EOF", "invalid connection", "conn closed"}, strings.TrimSpace(last)) || // with MySQL's and pgx's
		slices.ContainsFunc(interruptionPhrases, func(phrase string) bool { return strings.Contains(message, phrase) })
}

var interruptionPhrases = []string{
	"context canceled", "context deadline exceeded", "Client.Timeout", "signal: killed",
	"unexpected EOF", "i/o timeout", "input/output error", "broken pipe", "closed pipe", "closed network connection",
	"connection reset", "connection refused", "connection timed out", "connection abort", "dial tcp", "read tcp", "write tcp",
	"net/http: ", "http2: ", "http: server closed", "stream error: stream ID", "tls: ",
	"code = Canceled", "code = DeadlineExceeded", "code = Unavailable", "code = Internal", // gRPC
	"looking for beginning of", "after top-level value", " in literal ", "unexpected end of JSON", "json: cannot unmarshal", "error found in #",
	"XML syntax error", "expected element type", "invalid wire-format", "gzip: invalid", "zlib: invalid", "flate: corrupt",
	"driver: bad connection", "sql: connection is already closed",
}
