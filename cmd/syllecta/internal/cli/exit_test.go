package cli

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/spf13/cobra"
)

func TestExitCodeOfErrors(t *testing.T) {
	t.Parallel()
	plain := Verb(func(*cobra.Command, []string) error { return errors.New("x") })
	coded := Verb(func(*cobra.Command, []string) error {
		return fmt.Errorf("while trying: %w", Fail(ExitQuota, errors.New("x")))
	})
	for name, c := range map[string]struct {
		err  error
		want int
	}{
		"none":               {nil, ExitOK},
		"of cobra":           {errors.New("unknown flag: --x"), ExitUsage},
		"of a verb":          {plain(nil, nil), ExitFailure},
		"of a verb, wrapped": {coded(nil, nil), ExitQuota},
		"usage":              {UsageErrorf("x"), ExitUsage},
	} {
		if got := ExitCode(c.err); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestExitCodeOfStatus(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]int{
		http.StatusBadRequest:          ExitUsage,
		http.StatusUnauthorized:        ExitNotAuthorised,
		http.StatusForbidden:           ExitNotAuthorised,
		http.StatusNotFound:            ExitNotFound,
		http.StatusConflict:            ExitConflict,
		http.StatusUnprocessableEntity: ExitConflict,
		http.StatusTooManyRequests:     ExitQuota,
		http.StatusServiceUnavailable:  ExitUnreachable,
		http.StatusGatewayTimeout:      ExitUnreachable,
		http.StatusInternalServerError: ExitFailure,
		http.StatusInsufficientStorage: ExitFailure,
	} {
		if got := exitCodeOfStatus(status); got != want {
			t.Errorf("%d: got %d, want %d", status, got, want)
		}
	}
}

func TestErrorLine(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want string
	}{
		{nil, ""},
		{errors.Join(errors.New("a"), errors.New("b")), "syllecta: a; b\n"},
		{FailSilently(ExitFailure, errors.New("a")), ""},
	} {
		if got := ErrorLine(c.err); got != c.want {
			t.Errorf("%v: got %q, want %q", c.err, got, c.want)
		}
	}
}
