package codec

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

var fuzzSeeds = []string{
	`{"scope":"orders","key":"order-2001"}`,
	`{"scope":"s","key":"k","ttlSeconds":60,"lockMs":0,"waitMs":1000,"owner":"o","fingerprint":"f","later":null}`,
	`{"scope":"s","key":"k","status":201,"headers":{"A":["b","c"],"D":"e"},"body":{"n":1e400,"a":[null,"\ud83d\ude00"]}}`,
	`{"scope":"s","key":"k","token":"000102030405060708090a0b0c0d0e0f","body": "x" ,"ttlSeconds":1}`,
	`{"scope":"\u0073","key":"a\/b","body":[[[[]]]]}`,
}

func addSeeds(f *testing.F) {
	for _, s := range fuzzSeeds {
		f.Add([]byte(s))
	}
	for _, r := range notJSON {
		f.Add([]byte(r.body))
	}
}

// checkAccepted holds what is true of every body that was accepted.
func checkAccepted(t *testing.T, body []byte, scope, key string) {
	t.Helper()
	if !json.Valid(body) {
		t.Fatalf("accepted what encoding/json refuses: %q", body)
	}
	for s, limit := range map[*string]int{&scope: fsm.MaxScopeBytes, &key: fsm.MaxKeyBytes} {
		switch {
		case len(*s) > limit:
			t.Fatalf("accepted the name %q of %d bytes, want at most %d", *s, len(*s), limit)
		case !utf8.ValidString(*s):
			t.Fatalf("accepted the name %q, which is not UTF-8", *s)
		case strings.ContainsFunc(*s, unicode.IsControl):
			t.Fatalf("accepted the name %q, which has a control character", *s)
		}
	}
}

// FuzzDecodeClaim also holds that the decoder and the tags agree.
func FuzzDecodeClaim(f *testing.F) {
	addSeeds(f)
	for _, tt := range claimBodies {
		f.Add([]byte(tt.body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		sameAsTags(t, body)
		var c types.Claim
		if p := Claim(body, maxTestTTL, &c, new(IgnoredNames)); p != nil {
			if p.Kind == nil || !utf8.ValidString(p.Detail) {
				t.Fatalf("refused badly: %#v", p)
			}
			return
		}
		checkAccepted(t, body, c.Scope, c.Key)
		if c.WaitMs < 0 || c.WaitMs > MaxWaitMs {
			t.Fatalf("wait %d", c.WaitMs)
		}
	})
}

func FuzzDecodeComplete(f *testing.F) {
	addSeeds(f)
	for _, tt := range savedHalves {
		f.Add([]byte(`{"scope":"s","key":"k",` + tt.fields + `}`))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		c, p := completeIn(string(body))
		if p != nil {
			return
		}
		checkAccepted(t, body, c.Scope, c.Key)
		if !jsontext.Value(body).IsValid() {
			body = bytes.Clone(body)
			input.ReplaceLoneSurrogates(body)
		}
		for _, stored := range [][]byte{c.Body, c.Headers} {
			if stored == nil {
				continue
			}
			if !bytes.Contains(body, stored) {
				t.Fatalf("%q of %q is not verbatim", stored, body)
			}
			if !jsontext.Value(stored).IsValid(repeatedNames) {
				t.Fatalf("%q of %q is not JSON", stored, body)
			}
		}
	})
}

// sameAsTags compares the decoder of claims with the one that reads by tags, which do not know the limits of a node and the gap
// between the locks that lapse and those that do not.
func sameAsTags(t *testing.T, body []byte) {
	t.Helper()
	var got types.Claim
	p := Claim(body, fsm.MaxTTLMs/1_000, &got, new(IgnoredNames))
	want, wantProblem := bindAs[types.Claim](body)
	switch {
	case p != nil && p.Kind == problem.UnknownField: // the tags do not say that a claim rejects unknown fields
	case p == nil && got.Scope == "", wantProblem == nil && want.LockMs != nil && !ValidLease(*want.LockMs):
	case (p == nil) != (wantProblem == nil), p == nil && !reflect.DeepEqual(got, want):
		t.Errorf("%s\nis %+v, %+v\nwant %+v, %+v", body, got, p, want, wantProblem)
	}
}
