package cli

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
)

// The exit codes, which scripts rely on. exitCodesHelp documents them.
const (
	ExitOK            = 0
	ExitFailure       = 1
	ExitUsage         = 2
	ExitNotFound      = 3
	ExitNotAuthorised = 4
	ExitConflict      = 5
	ExitUnreachable   = 6
	ExitQuota         = 7
	ExitRemoved       = 8
)

const exitCodesHelp = `Exit codes:
  0  success
  1  failure
  2  invalid usage: a flag, setting or value is not allowed
  3  not found
  4  not authorized
  5  conflict: the resource already exists, or another client holds the lock
  6  no leader, cluster unreachable, or timeout; try again
  7  limit reached
  8  this node was removed from the cluster`

// failure is an error whose exit code is known.
type failure struct {
	code   int
	err    error
	logged bool // the log or the output already shows the error, so ErrorLine omits it
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// Fail returns an error that ends the process with that exit code.
func Fail(code int, err error) error { return &failure{code: code, err: err} }

// FailSilently is [Fail] for an error that the log or the output shows already.
func FailSilently(code int, err error) error { return &failure{code: code, err: err, logged: true} }

// HasExitCode reports whether a command has chosen the exit code of an error.
func HasExitCode(err error) bool {
	_, known := errors.AsType[*failure](err)
	return known
}

// UsageErrorf returns an error that ends the process with ExitUsage.
func UsageErrorf(format string, args ...any) error {
	return Fail(ExitUsage, fmt.Errorf(format, args...))
}

// RunE is the function that cobra calls to run a verb, which is a subcommand such as `cluster status`.
type RunE func(cmd *cobra.Command, args []string) error

// Verb wraps the function that runs a verb. If that function returns an error that has no exit code and does not come from
// the API, Verb gives the error the code ExitFailure.
//
// Cobra's own errors, such as an unknown flag, do not pass through Verb. So if an error has no exit code and does not come
// from the API, it must be one of cobra's, and ExitCode reports it as wrong usage.
func Verb(work RunE) RunE {
	return func(cmd *cobra.Command, args []string) error {
		err := work(cmd, args)
		var refused *client.Error
		if err == nil || HasExitCode(err) || errors.As(err, &refused) {
			return err
		}
		return Fail(ExitFailure, err)
	}
}

// ExitCode maps the outcome of a command line to the process's exit code.
func ExitCode(err error) int {
	if err == nil {
		return ExitOK
	}
	var known *failure
	if errors.As(err, &known) {
		return known.code
	}
	var refused *client.Error
	if errors.As(err, &refused) {
		return exitCodeOfStatus(refused.Status)
	}
	return ExitUsage
}

// ErrorLine returns the line that reports err to the user. It returns "" for nil, and for an error from [FailSilently].
func ErrorLine(err error) string {
	if err == nil {
		return ""
	}
	if known, ok := errors.AsType[*failure](err); ok && known.logged {
		return ""
	}

	line := "syllecta: " + Printable(OneLine(err.Error()))
	if _, unknownCA := errors.AsType[x509.UnknownAuthorityError](err); unknownCA {
		line += "; specify the CA that signed it with --ca-file"
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		line += "; " + ConnectionStep(err)
	}
	return line + "\n"
}

// exitCodeOfStatus maps the HTTP status of an error response to an exit code. The status suffices, because each error code
// of the API has one status. Status 0 means that no response arrived.
func exitCodeOfStatus(status int) int {
	switch status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType:
		return ExitUsage
	case http.StatusUnauthorized, http.StatusForbidden:
		return ExitNotAuthorised
	case http.StatusNotFound:
		return ExitNotFound
	case http.StatusConflict, http.StatusUnprocessableEntity:
		return ExitConflict
	case http.StatusTooManyRequests:
		return ExitQuota
	case 0, http.StatusTemporaryRedirect, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ExitUnreachable
	default:
		return ExitFailure
	}
}
