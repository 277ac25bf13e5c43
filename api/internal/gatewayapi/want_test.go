package gatewayapi_test

import (
	"testing"
)

// requireStatus ends the test unless a response has the wanted status. request describes the request in the message.
func requireStatus(t *testing.T, request string, got, want int, body string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: status = %d, want %d; body: %s", request, got, want, body)
	}
}
