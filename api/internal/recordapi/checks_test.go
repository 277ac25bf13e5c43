package recordapi_test

import (
	"net/http/httptest"
	"strings"
	"testing"
)

// checkEqual reports an error unless got equals want. what names the value.
func checkEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %#v, want %#v", what, got, want)
	}
}

// checkContains reports an error for each part that text lacks. what names the text.
func checkContains(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s = %s, want it to contain %s", what, text, part)
		}
	}
}

// checkLacks reports an error for each part that text contains. what names the text.
func checkLacks(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("%s = %s, want it not to contain %s", what, text, part)
		}
	}
}

// checkStatus reports an error unless the response has that status, and returns whether it has. what names the request.
func checkStatus(t testing.TB, what string, w *httptest.ResponseRecorder, want int) bool {
	t.Helper()
	if w.Code != want {
		t.Errorf("%s: status = %d, want %d; body: %s", what, w.Code, want, w.Body)
	}
	return w.Code == want
}

// requireStatus is checkStatus, but ends the test.
func requireStatus(t testing.TB, what string, w *httptest.ResponseRecorder, want int) {
	t.Helper()
	if !checkStatus(t, what, w, want) {
		t.FailNow()
	}
}
