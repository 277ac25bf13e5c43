package fsm

import (
	"fmt"
	"testing"
)

// wantEqual reports an error unless got equals want, and returns whether they are equal.
func wantEqual[T comparable](tb testing.TB, what string, got, want T) bool {
	tb.Helper()
	if got != want {
		tb.Errorf("%s = %s, want %s", what, formatValue(got), formatValue(want))
	}
	return got == want
}

// mustEqual is like wantEqual, but ends the test if the values differ.
func mustEqual[T comparable](tb testing.TB, what string, got, want T) {
	tb.Helper()
	if !wantEqual(tb, what, got, want) {
		tb.FailNow()
	}
}

// formatValue quotes a string, so that an empty one is visible.
func formatValue(v any) string {
	if s, ok := v.(string); ok {
		return fmt.Sprintf("%q", s)
	}
	return fmt.Sprintf("%+v", v)
}
