package pipeline_test

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestNoCORS backs the manual's statement that a web page on another origin cannot call the API.
func TestNoCORS(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, method := range []string{"OPTIONS", "GET"} {
		w := apitest.Call(t, s, method, "/v1/record?scope=s&key=k", "", apitest.AsTenant(key),
			"Origin: https://shop.example", "Access-Control-Request-Method: GET")
		assert.Equal(t, "allowed origin for "+method, w.Header().Get("Access-Control-Allow-Origin"), "")
	}
}
