package codec

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const maxTestTTL, maxTestBody = 3600, 1000

func claimIn(body string) *problem.Problem {
	return Claim([]byte(body), maxTestTTL, new(types.Claim), new(IgnoredNames))
}

func completeIn(body string) (c types.Completion, p *problem.Problem) {
	p = Completion([]byte(body), maxTestTTL, maxTestBody, &c, new(IgnoredNames))
	return c, p
}

func batchIn(body string) ([]types.Claim, *problem.Problem) {
	var in types.ClaimBatch
	p := Claims([]byte(body), maxTestTTL, &in, new(IgnoredNames))
	return in.Records, p
}

func TestDecodeClaimRefuses(t *testing.T) {
	t.Parallel()
	k := `{"scope":"s","key":"k",`
	tests := append([]refusal{
		{"names in other letters", `{"Scope":"s","Key":"k"}`, problem.UnknownField, "`Scope` is not a field of this request; did you mean `scope`?"},
		{"empty scope", `{"scope":"","key":"k"}`, problem.InvalidField, "scope is not 1 to 128"},
		{"empty key", `{"scope":"s","key":""}`, problem.InvalidField, "key is not 1 to 512"},
		{"long scope", `{"scope":"` + strings.Repeat("s", 129) + `","key":"k"}`, problem.InvalidField, "scope is not 1 to 128"},
		{"long key", `{"scope":"s","key":"` + strings.Repeat("é", 257) + `"}`, problem.InvalidField, "key is not 1 to 512"},
		{"number for a key", `{"scope":"s","key":1e3}`, problem.InvalidField, "key is a number with a fraction or an exponent"},
		{"object for a scope", `{"scope":{},"key":"k"}`, problem.InvalidField, "scope is not a string"},
		{"C0", `{"scope":"s","key":"a\u0000"}`, problem.InvalidField, "key contains a control"},
		{"newline", `{"scope":"s\n","key":"k"}`, problem.InvalidField, "scope contains a control"},
		{"DEL", `{"scope":"s","key":"` + "\x7f" + `"}`, problem.InvalidField, "key contains a control"},
		{"C1", `{"scope":"s","key":"é\u0085"}`, problem.InvalidField, "key contains a control"},
		{"string for a number", k + `"ttlSeconds":"5"}`, problem.InvalidField, "ttlSeconds is not an integer"},
		{"fraction", k + `"ttlSeconds":5.5}`, problem.InvalidField, "ttlSeconds is not an integer"},
		{"exponent", k + `"ttlSeconds":1e-3}`, problem.InvalidField, "ttlSeconds is not an integer"},
		{"boolean for a number", k + `"waitMs":true}`, problem.InvalidField, "waitMs is not an integer"},
		{"no ttl", k + `"ttlSeconds":0}`, problem.InvalidField, "ttlSeconds must be between 1 and 3600"},
		{"negative ttl", k + `"ttlSeconds":-1}`, problem.InvalidField, "between 1 and 3600"},
		{"long ttl", k + fmt.Sprintf(`"ttlSeconds":%d}`, fsm.MaxTTLMs/1_000+1), problem.InvalidField, "between 1 and 3600"},
		{"huge ttl", k + `"ttlSeconds":99999999999999999999999}`, problem.InvalidField, "between 1 and 3600"},
		{"short lock", k + `"lockMs":999}`, problem.InvalidField, "lockMs must be 0 or between 1000 and 86400000"},
		{"long lock", k + `"lockMs":86400001}`, problem.InvalidField, "lockMs"},
		{"negative lock", k + `"lockMs":-1}`, problem.InvalidField, "lockMs"},
		{"long wait", k + `"waitMs":30001}`, problem.InvalidField, "waitMs must be between 0 and 30000"},
		{"empty owner", k + `"owner":""}`, problem.InvalidField, "owner is not 1 to 128"},
		{"long owner", k + `"owner":"` + strings.Repeat("o", 129) + `"}`, problem.InvalidField, "owner"},
		{"long fingerprint", k + `"fingerprint":"` + strings.Repeat("f", 257) + `"}`, problem.InvalidField, "fingerprint"},
	}, notJSON...)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.check(t, claimIn(tt.body))
			sameAsTags(t, []byte(tt.body))
		})
	}
}

func TestDepthLimitIsExact(t *testing.T) {
	t.Parallel()
	nested := func(n int) string {
		return `{"scope":"s","key":"k","body":` + strings.Repeat("[", n) + `"]["` + strings.Repeat("]", n) + `}`
	}
	if _, p := completeIn(nested(maxDepth - 1)); p != nil {
		t.Fatalf("%d levels: %+v", maxDepth, p)
	}
	if _, p := completeIn(nested(maxDepth)); p == nil {
		t.Fatalf("%d levels are accepted", maxDepth+1)
	}
	brackets := `{"scope":"s","key":"` + strings.Repeat(`[\"`, 100) + `"}`
	if err := claimIn(brackets); err != nil {
		t.Fatalf("brackets in a string: %v", err)
	}
}

func TestDecodeCompleteRefuses(t *testing.T) {
	t.Parallel()
	k := `{"scope":"s","key":"k",`
	many := make([]string, maxStoredHeaders+1)
	for i := range many {
		many[i] = `"h` + strconv.Itoa(i) + `":"v"`
	}
	tests := append([]refusal{
		{"no result beside an unknown field", k + `"":1,"status":null,"headers":null}`, problem.UnknownField, "send the result as `body`"},
		{"misspelt body", k + `"response":{"a":1}}`, problem.UnknownField, "`response` is not a field of this request; did you mean `body`?"},
		{"low status", k + `"status":99}`, problem.InvalidField, "status must be between 100 and 599"},
		{"high status", k + `"status":600}`, problem.InvalidField, "status must be between 100 and 599"},
		{"string status", k + `"status":"200"}`, problem.InvalidField, "status is not an integer"},
		{"headers array", k + `"headers":[]}`, problem.InvalidField, "headers is not an object"},
		{"number header", k + `"headers":{"A":1}}`, problem.InvalidField, "headers.A is neither"},
		{"null header", k + `"headers":{"A":null}}`, problem.InvalidField, "headers.A is neither"},
		{"number in a header's array", k + `"headers":{"A":["1",2]}}`, problem.InvalidField, "headers.A is neither"},
		{"object header", k + `"headers":{"A":{}}}`, problem.InvalidField, "headers.A is neither"},
		{"nested arrays", k + `"headers":{"A":[["1"]]}}`, problem.InvalidField, "headers.A is neither"},
		{"headers twice", k + `"headers":{},"headers":{}}`, problem.InvalidJSON, "duplicate"},
		{"many headers", k + `"headers":{` + strings.Join(many, ",") + `}}`, problem.InvalidField, "more than 64"},
		{"large headers", k + `"headers":{"A":"` + strings.Repeat("x", 8192) + `"}}`, problem.InvalidField, "larger than 8192"},
		{"large body", k + `"body":"` + strings.Repeat("x", 999) + `"}`, problem.BodyTooLarge, "1000 bytes"},
		{"body twice", k + `"body":1,"b\u006fdy":1}`, problem.InvalidJSON, "duplicate"},
		{"short token", k + `"token":"abcd"}`, problem.InvalidField, "token must be the 32 hexadecimal digits"},
		{"token not hex", k + `"token":"` + strings.Repeat("g", 32) + `"}`, problem.InvalidField, "token must be the 32 hexadecimal digits"},
		{"zero token", k + `"token":"` + strings.Repeat("0", 32) + `"}`, problem.InvalidField, "token must be the 32 hexadecimal digits"},
		{"number token", k + `"token":1}`, problem.InvalidField, "token is not a string"},
		{"long ttl", k + `"ttlSeconds":3601}`, problem.InvalidField, "between 1 and 3600"},
	}, notJSON...)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := completeIn(tt.body)
			tt.check(t, err)
		})
	}
}

func TestBodyLimitIsExact(t *testing.T) {
	t.Parallel()
	for extra, want := range []bool{true, false} {
		body := `{"scope":"s","key":"k","body":"` + strings.Repeat("x", maxTestBody-2+extra) + `"}`
		if _, err := completeIn(body); (err == nil) != want {
			t.Fatalf("%d bytes: %v", maxTestBody+extra, err)
		}
	}
}

func TestDecodeClaims(t *testing.T) {
	t.Parallel()
	one := `{"scope":"s","key":"k"}`
	got, err := batchIn(`{"records":[` + one + `,{"scope":"t","key":"l","waitMs":5}]}`)
	if err != nil || len(got) != 2 {
		t.Fatalf("got %d claims and the error %v, want 2 and none", len(got), err)
	}
	if got[0].Scope != "s" {
		t.Errorf("scope of the first claim = %q, want s", got[0].Scope)
	}
	if got[1].Key != "l" || got[1].WaitMs != 5 {
		t.Errorf("key and waitMs of the second claim = %q and %d, want l and 5", got[1].Key, got[1].WaitMs)
	}
	if got, err := batchIn(`{"records":[` + strings.Repeat(one+",", 255) + one + `]}`); len(got) != 256 {
		t.Fatalf("256 claims: %d, %v", len(got), err)
	}
	tests := append([]refusal{
		{"none", `{}`, problem.MissingField, "records is missing"},
		{"null", `{"records":null}`, problem.MissingField, "records is missing"},
		{"object", `{"records":{}}`, problem.InvalidField, "records is not an array"},
		{"no elements", `{"records":[]}`, problem.InvalidField, "records is empty"},
		{"257", `{"records":[` + strings.Repeat(one+",", 256) + one + `]}`, problem.InvalidField, "more than 256"},
		{"null element", `{"records":[` + one + `,null]}`, problem.InvalidField, "records[1] is not an object"},
		{"number element", `{"records":[1]}`, problem.InvalidField, "records[0] is not an object"},
		{"unknown field of an element", `{"records":[` + one + `,{"scope":"s","Key":"k"}]}`, problem.UnknownField, "`records[1].Key` is not a field of this request; did you mean `key`?"},
		{"missing key", `{"records":[` + one + `,` + one + `,` + one + `,{"scope":"s"}]}`, problem.MissingField, "records[3].key"},
		{"bad key", `{"records":[` + one + `,{"scope":"s","key":""}]}`, problem.InvalidField, "records[1].key"},
		{"bad lock", `{"records":[{"scope":"s","key":"k","lockMs":5}]}`, problem.InvalidField, "records[0].lockMs"},
		{"cut short", `{"records":[` + one, problem.InvalidJSON, "ends too early"},
		{"cut after a comma", `{"records":[` + one + `,`, problem.InvalidJSON, "ends too early"},
		{"missing comma", `{"records":[` + one + one + `]}`, problem.InvalidJSON, ""},
		{"duplicate records", `{"records":[` + one + `],"records":[` + one + `]}`, problem.InvalidJSON, "duplicate"},
	}, notJSON...)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := batchIn(tt.body)
			tt.check(t, err)
		})
	}
}

// claimBodies are bodies of a claim, and whether the decoder accepts them.
var claimBodies = []struct {
	body string
	ok   bool
}{
	{`{"scope":"orders","key":"order-2001"}`, true},
	{" {\n\t\"key\" : \"k\" ,\r\n \"scope\":\"s\" } ", true},
	{`{"scope":"s","key":"k","ttlSeconds":60,"lockMs":0,"waitMs":1000,"owner":"o","fingerprint":"f"}`, true},
	{`{"scope":"s","key":"k","lockMs":1000}`, true},
	{`{"key":"k"}`, true}, // complete or not is decided afterwards
	{`{"scope":"s","key":"` + strings.Repeat("k", fsm.MaxKeyBytes) + `"}`, true},

	{`{"scope":"s","key":"` + strings.Repeat("k", fsm.MaxKeyBytes+1) + `"}`, false},
	{`{}`, true},
	{``, false},
	{`{"scope":"s","key":"k"`, false},
	{`{"scope":"s","key":"k"}}`, false},
	{`{"scope":"s","key":"k",}`, false},
	{`{"scope":"s","key":"k"} {}`, false},
	{`["scope","s"]`, false},
	{`{"scope":"s","key":"k","scope":"s"}`, false},
	{`{"scope":"s","key":"k","lockMs":0,"lockMs":0}`, false},
	{`{"scope":"s","key":"k","later":1}`, false},
	{`{"scope":"s","key":"k","later":null}`, true},
	{`{"scope":"s","Key":"k"}`, false},
	{`{"scope":"s","key":""}`, false},
	{`{"scope":"s","key":null}`, true},
	{`{"scope":"s","key":1}`, true},
	{`{"scope":"s","key":"a\/b"}`, true},
	{`{"scope":"s","key":"é"}`, true},
	{"{\"scope\":\"s\",\"key\":\"a\tb\"}", false},
	{"{\"scope\":\"s\",\"key\":\"a\x7f\"}", false},
	{`{"scope":"s","key":"k","lockMs":999}`, false},
	{`{"scope":"s","key":"k","lockMs":-1}`, false},
	{`{"scope":"s","key":"k","lockMs":01000}`, false},
	{`{"scope":"s","key":"k","lockMs":1000.0}`, true},
	{`{"scope":"s","key":"k","lockMs":1e3}`, true},
	{`{"scope":"s","key":"k","lockMs":"1000"}`, false},
	{`{"scope":"s","key":"k","lockMs":18446744073709552616}`, false},
	{`{"scope":"s","key":"k","ttlSeconds":0}`, false},
	{`{"scope":"s","key":"k","ttlSeconds":}`, false},
	{`{"scope":"s","key":"k","waitMs":30001}`, false},
}

func TestClaimBodies(t *testing.T) {
	t.Parallel()
	for _, tt := range claimBodies {
		if p := claimIn(tt.body); (p == nil) != tt.ok {
			t.Errorf("%s: got %+v, want accepted to be %t", tt.body, p, tt.ok)
		}
	}
}

func TestBatchBodies(t *testing.T) {
	t.Parallel()
	const one = `{"scope":"s","key":"k"}`
	many := func(n int) string { return `{"records":[` + strings.TrimSuffix(strings.Repeat(one+",", n), ",") + `]}` }
	for body, ok := range map[string]bool{
		many(1):                               true,
		many(MaxBatch):                        true,
		" { \"records\" : [ " + one + " ] } ": true,
		many(MaxBatch + 1):                    false,
		many(0):                               false,
		`{"records":[` + one + `,]}`:          false,
		`{"records":[` + one + `]`:            false,
		`{"records":[` + one + `],"later":1}`: false,
		`{"later":1,"records":[` + one + `]}`: false,
		`{"records":[{"scope":"s"}]}`:         false,
		`{"records":[` + one + `]} {}`:        false,
		`{"records":null}`:                    false,
	} {
		if _, p := batchIn(body); (p == nil) != ok {
			t.Errorf("%.80s: got %+v, want accepted to be %t", body, p, ok)
		}
	}
}

func BenchmarkDecodeClaim(b *testing.B) {
	body := []byte(`{"scope":"orders","key":"order-2001","ttlSeconds":60,"owner":"worker-7"}`)
	b.ReportAllocs()
	for b.Loop() {
		var in types.Claim
		if p := Claim(body, maxTestTTL, &in, nil); p != nil {
			b.Fatal(p.Detail)
		}
	}
}

func BenchmarkDecodeClaims(b *testing.B) {
	const one = `{"scope":"orders","key":"order-2001","ttlSeconds":60,"owner":"worker-7"}`
	body := []byte(`{"records":[` + strings.Repeat(one+",", 99) + one + `]}`)
	b.ReportAllocs()
	for b.Loop() {
		var in types.ClaimBatch
		if p := Claims(body, maxTestTTL, &in, nil); p != nil {
			b.Fatal(p.Detail)
		}
	}
}

func BenchmarkDecodeCompletion(b *testing.B) {
	body := []byte(`{"scope":"orders","key":"order-2001","body":{"status":"paid","lines":[1,2,3]},"headers":{"A":"b"}}`)
	b.ReportAllocs()
	for b.Loop() {
		var in types.Completion
		if p := Completion(body, maxTestTTL, maxTestBody, &in, nil); p != nil {
			b.Fatal(p.Detail)
		}
	}
}
