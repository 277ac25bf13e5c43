// Package assert has the checks that tests of all packages and modules share. A check whose name begins with Must ends the
// test if it fails. The others report the failure and let the test continue.
//
// Only the test's own goroutine may end the test. Elsewhere, use the result of a check to guard the next one:
//
//	if assert.NoError(t, "claim", err) {
//		assert.Equal(t, "locked", result.Locked, true)
//	}
package assert

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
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

// NotEqual checks that got differs from unwanted, and returns whether it does.
func NotEqual[T comparable](t testing.TB, what string, got, unwanted T) bool {
	t.Helper()
	return check(t, got != unwanted, what, got, "anything but ", unwanted)
}

// MustNotEqual ends the test if got equals unwanted, which is usually a nil pointer.
func MustNotEqual[T comparable](t testing.TB, what string, got, unwanted T) {
	t.Helper()
	if !NotEqual(t, what, got, unwanted) {
		t.FailNow()
	}
}

// SliceEqual compares as slices.Equal does, so nil equals an empty slice. It returns the result.
func SliceEqual[T comparable](t testing.TB, what string, got, want []T) bool {
	t.Helper()
	return check(t, slices.Equal(got, want), what, got, "", want)
}

// DeepEqual compares as reflect.DeepEqual does, and returns the result.
func DeepEqual[T any](t testing.TB, what string, got, want T) bool {
	t.Helper()
	return check(t, reflect.DeepEqual(got, want), what, got, "", want)
}

// Less checks that got < limit, and returns whether it is.
func Less[T cmp.Ordered](t testing.TB, what string, got, limit T) bool {
	t.Helper()
	return check(t, got < limit, what, got, "less than ", limit)
}

// AtMost checks that got <= limit, and returns whether it is.
func AtMost[T cmp.Ordered](t testing.TB, what string, got, limit T) bool {
	t.Helper()
	return check(t, got <= limit, what, got, "at most ", limit)
}

// Greater checks that got > limit, and returns whether it is.
func Greater[T cmp.Ordered](t testing.TB, what string, got, limit T) bool {
	t.Helper()
	return check(t, got > limit, what, got, "more than ", limit)
}

// AtLeast checks that got >= limit, and returns whether it is.
func AtLeast[T cmp.Ordered](t testing.TB, what string, got, limit T) bool {
	t.Helper()
	return check(t, got >= limit, what, got, "at least ", limit)
}

// HasPrefix checks that the text begins with the prefix, and returns whether it does.
func HasPrefix(t testing.TB, what, text, prefix string) bool {
	t.Helper()
	return check(t, strings.HasPrefix(text, prefix), what, text, "the prefix ", prefix)
}

// HasSuffix checks that the text ends with the suffix, and returns whether it does.
func HasSuffix(t testing.TB, what, text, suffix string) bool {
	t.Helper()
	return check(t, strings.HasSuffix(text, suffix), what, text, "the suffix ", suffix)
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

// NoError checks that an operation succeeded, and returns whether it did.
func NoError(t testing.TB, operation string, err error) bool {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", operation, err)
	}
	return err == nil
}

// ErrorIs compares an operation's error as errors.Is does, and returns the result.
func ErrorIs(t testing.TB, operation string, err, want error) bool {
	t.Helper()
	return check(t, errors.Is(err, want), operation+": error", err, "", want)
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

// check reports a failure unless the fact holds.
func check(t testing.TB, holds bool, what string, got any, relation string, want any) bool {
	t.Helper()
	if !holds {
		t.Errorf("%s = %s, want %s%s", what, format(got), relation, format(want))
	}
	return holds
}

// format quotes a string, so that an empty one is visible.
func format(value any) string {
	if text, ok := value.(string); ok {
		return fmt.Sprintf("%q", text)
	}
	return fmt.Sprintf("%+v", value)
}
