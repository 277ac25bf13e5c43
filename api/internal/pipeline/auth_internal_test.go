package pipeline

import (
	"net/http"
	"testing"
)

func TestBearer(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"Bearer abc": "abc", "bearer abc": "abc", "BEARER a_b-c.d": "a_b-c.d",
		"": "", "Bearer": "", "Bearer ": "", "Bearer  abc": "abc", "Bearer \ufeffabc ": "abc", "Bearer abc def": "", "Bearer\tabc": "",
		" Bearer abc": "", "Basic abc": "", "Bearer abc,Bearer def": "", "abc": "",
	} {
		got, ok := bearer(http.Header{"Authorization": {value}})
		if got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %v", value, got, ok)
		}
	}
	if _, ok := bearer(http.Header{"Authorization": {"Bearer abc", "Bearer abc"}}); ok {
		t.Error("two headers are accepted")
	}
}
