package client

import (
	"encoding/json"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/syllecta/syllecta/api/types"
)

// TestEncodeClaims draws every field of a claim, so it fails when the type gets a new one.
func TestEncodeClaims(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		claims := rapid.Make[[]types.Claim]().Draw(t, "claims")
		want, _ := marshal(types.ClaimBatch{Records: claims})
		if got, err := encodeClaims(claims); err != nil || string(got) != string(want) {
			t.Fatalf("got %s, %v; want %s", got, err, want)
		}
	})
	if _, err := encodeClaims([]types.Claim{{Key: "\xff"}, {Key: "k"}}); err == nil {
		t.Error("a key that is not UTF-8 was encoded")
	}
}

// TestEncodeCompletion draws every field, too.
func TestEncodeCompletion(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.Make[types.Completion]().Draw(t, "save")
		want.Headers, want.Body = []byte(`{ "a": "<" }`), []byte(`[1.50,  "\u0041"]`)
		var got types.Completion
		body, err := encodeCompletion(&want)
		if err != nil {
			t.Fatalf("encodeCompletion(%+v): %v", want, err)
		}
		if err := json.Unmarshal(body, &got); err != nil {
			t.Fatalf("encodeCompletion = %s, want valid JSON: %v", body, err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded completion = %+v, want %+v", got, want)
		}
	})
}
