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

func FuzzDecodeGranted(f *testing.F) {
	const granted = `{"cached":false,"locked":true,"token":"0af9","fence":1099511627779,"leaseMs":60000`
	const two = `{"results":[` + granted + `,"takeover":false},` + granted + `}]}`
	if len(decodeGranted([]byte(two))) != 2 {
		f.Error("the usual response is not read")
	}
	const mixed = `{"results":[{"ok":true,"expiresAt":"2026-11-20T12:00:00.000Z"},` + granted + `,"takeover":false,"earlierDeclined":false,"fingerprint":"0f"}]}`
	if len(decodeGranted([]byte(mixed))) != 2 {
		f.Error("the usual response with a save is not read")
	}
	f.Add([]byte(two))
	f.Add([]byte(mixed))
	f.Add([]byte(`{"results":[` + granted + `,"fingerprint":"a"}]}`))
	f.Add([]byte(`{"results":[` + granted + `},{"cached":false,"locked":false,"retryAfterMs":5}]}`))
	f.Add([]byte(`{"results":[` + granted + `e3}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var want types.ClaimBatchResult
		if got := decodeGranted(body); got != nil && json.Valid(body) {
			if err := json.Unmarshal(body, &want); err != nil || !reflect.DeepEqual(got, want.Results) {
				t.Errorf("got %+v, want %+v, %v", got, want.Results, err)
			}
		}
	})
}
