package recordapi_test

import (
	"net/http/httptest"
	"testing"
)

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
