package gatewayapi_test

import (
	"strings"
	"testing"
)

// wantEqual reports an error unless got equals want. name describes the value in the message.
func wantEqual[T comparable](t *testing.T, name string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", name, got, want)
	}
}

// wantContains reports an error unless got contains part. name describes the text in the message.
func wantContains(t *testing.T, name, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("%s = %s, want it to contain %q", name, got, part)
	}
}

// requireStatus ends the test unless a response has the wanted status. request describes the request in the message.
func requireStatus(t *testing.T, request string, got, want int, body string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: status = %d, want %d; body: %s", request, got, want, body)
	}
}
