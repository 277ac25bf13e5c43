// Package assert has the checks that tests of all packages and modules share. A check whose name begins with Must ends the
// test if it fails. The others report the failure and let the test continue.
package assert

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// Must ends the test at the first error that is not nil.
func Must(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// MustGet returns the value of a call, as in MustGet(os.ReadFile(path)). It panics on an error, because Go allows no other
// argument beside a call with two results.
func MustGet[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Equal checks that got equals want, and returns whether it does.
func Equal[T comparable](t testing.TB, what string, got, want T) bool {
	t.Helper()
	if got != want {
		t.Errorf("%s = %s, want %s", what, format(got), format(want))
	}
	return got == want
}

// MustEqual ends the test unless got equals want.
func MustEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if !Equal(t, what, got, want) {
		t.FailNow()
	}
}

// Contains checks that the text contains each part.
func Contains(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s = %s, want it to contain %q", what, text, part)
		}
	}
}

// Lacks checks that the text contains none of the parts.
func Lacks(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("%s = %s, want it not to contain %q", what, text, part)
		}
	}
}

// ErrorContains checks that the error's message contains each part.
func ErrorContains(t testing.TB, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Errorf("got no error, want one that contains %q", parts)
		return
	}
	Contains(t, "error", err.Error(), parts...)
}

// MustMatch ends the test unless the text matches a regular expression, in which a dot also matches a newline.
func MustMatch(t testing.TB, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + pattern).MatchString(text) {
		t.Fatalf("want %s in %.600s", pattern, text)
	}
}

// format quotes a string, so that an empty one is visible.
func format(value any) string {
	if text, ok := value.(string); ok {
		return fmt.Sprintf("%q", text)
	}
	return fmt.Sprintf("%+v", value)
}
