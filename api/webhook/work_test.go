package webhook

import (
	"strings"
	"testing"
)

// Tests that count the allocations of the process are not parallel.

// TestDeepJSONIsCopiedOnce would copy 400 GB if each level moved its content.
func TestDeepJSONIsCopiedOnce(t *testing.T) {
	t.Parallel()
	const depth = maxDepth - 1
	text := `"` + strings.Repeat("x", 20<<20) + `"`
	got := lastingJSON([]byte(`{"v":` + strings.Repeat(`{"b":0,"a":`, depth) + text + strings.Repeat(`}`, depth+1)))
	if !strings.HasSuffix(string(got), strings.Repeat(`{"a":`, depth)+text+strings.Repeat(`,"b":0}`, depth)) {
		t.Error("the fields are not sorted")
	}
}

// TestLongPointerIsFollowedOnce would parse 16 GB if each step parsed its value.
func TestLongPointerIsFollowedOnce(t *testing.T) {
	t.Parallel()
	const depth = 2_000
	body := strings.Repeat(`{"a":`, depth) + `7,"b":[` + strings.Repeat("0,", 2<<20) + "0]" + strings.Repeat("}", depth)
	if id := (&HMAC{IDPointer: strings.Repeat("/a", depth)}).id(Request{}, []byte(body)); id != "7" {
		t.Errorf("the id is %q", id)
	}
}
