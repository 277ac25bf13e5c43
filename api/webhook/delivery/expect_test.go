package delivery

import "testing"

// expect fails the test, without stopping it, unless got equals want. what names the value in the message.
func expect[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}
