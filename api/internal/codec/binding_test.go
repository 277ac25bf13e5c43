package codec

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// bindAs reads a body as an endpoint with that request type does.
func bindAs[In any](body []byte) (in In, p *problem.Problem) {
	p = NewBinding(reflect.TypeFor[In]()).Read(body, reflect.ValueOf(&in).Elem(), new(IgnoredNames))
	return in, p
}

// bindQueryAs reads parameters as an endpoint with that request type does.
func bindQueryAs[In any](raw string) (in In, p *problem.Problem) {
	p = NewBinding(reflect.TypeFor[In]()).ReadQuery(raw, reflect.ValueOf(&in).Elem())
	return in, p
}

func TestDecodeTenant(t *testing.T) {
	t.Parallel()
	got, p := bindAs[types.NewTenant]([]byte(`{"slug":"a-1","name":"Ä","monthlyClaims":9007199254740991}`))
	assert.MustEqual(t, "problem", p, nil)
	assert.Equal(t, "Slug", got.Slug, "a-1")
	assert.Equal(t, "Name", got.Name, "Ä")
	assert.Equal(t, "MonthlyClaims", got.MonthlyClaims, 1<<53-1)
	change, p := bindAs[types.TenantChange]([]byte(`{"name":"","monthlyClaims":0}`))
	assert.MustEqual(t, "empty values: problem", p, nil)
	assert.NotEqual(t, "empty values: Name", change.Name, nil)
	assert.NotEqual(t, "empty values: MonthlyClaims", change.MonthlyClaims, nil)
	change, p = bindAs[types.TenantChange]([]byte(`{"name":null,"monthlyClaims":null,"slug":null}`))
	assert.MustEqual(t, "nulls: problem", p, nil)
	assert.Equal(t, "nulls: Name", change.Name, nil)
	assert.Equal(t, "nulls: MonthlyClaims", change.MonthlyClaims, nil)
	for body, detail := range map[string]string{
		`{"slug":"A"}`:   "slug may contain only",
		`{"slug":"a_b"}`: "slug may contain only",
		`{"slug":""}`:    "slug is not 1 to 64",
		`{"slug":"` + strings.Repeat("a", 65) + `"}`:  "slug is not 1 to 64",
		`{"name":"` + strings.Repeat("n", 129) + `"}`: "name is longer than 128",
		`{"name":"a\u0007"}`:                          "name contains a control",
		`{"name":true}`:                               "name is not a string",
		`{"monthlyClaims":-1}`:                        "monthlyClaims must be between",
		`{"monthlyClaims":9007199254740992}`:          "monthlyClaims must be between",
	} {
		if _, p := bindAs[types.NewTenant]([]byte(body)); p == nil || !strings.Contains(p.Detail, detail) {
			t.Errorf("%s: got %+v, want %q", body, p, detail)
		}
	}
}

func TestBindingRefusesWhatIsNotJSON(t *testing.T) {
	t.Parallel()
	for _, tt := range notJSON {
		t.Run(tt.name, func(t *testing.T) {
			for _, v := range []any{&types.TenantChange{}, &types.Plan{}, &types.NewKey{}, &types.HeldLock{}, &types.NewSource{}, &types.SourceChange{}, &types.NewSourceSecret{},
				&types.SigningSecretRoll{}} {
				to := reflect.ValueOf(v).Elem()
				if b := NewBinding(to.Type()); tt.body != "" || !b.optional {
					tt.check(t, b.Read([]byte(tt.body), to, new(IgnoredNames)))
				}
			}
		})
	}
}

func TestUnknownFields(t *testing.T) {
	t.Parallel()
	for body, detail := range map[string]string{
		`{"nme":"x"}`:                   "`nme` is not a field of this request; did you mean `name`?",
		`{"Payload_policy":{"a":[1]}}`:  "`Payload_policy` is not a field of this request; did you mean `payloadPolicy`?",
		`{"x":1,"nme":"y","name":null}`: "`nme` is not a field of this request; did you mean `name`?",
	} {
		_, p := bindAs[types.TenantChange]([]byte(body))
		if assert.NotEqual(t, body+": problem", p, nil) {
			assert.Equal(t, body+": kind", p.Kind, problem.UnknownField)
			assert.HasPrefix(t, body+": detail", p.Detail, detail)
		}
	}
	if _, p := bindAs[types.TenantChange]([]byte(`{"nme":"x",}`)); p == nil || p.Kind != problem.InvalidJSON {
		t.Errorf("a syntax error after an unknown field: %+v", p)
	}
}

func TestBindingOfEmbeddedFields(t *testing.T) {
	t.Parallel()
	got, p := bindAs[types.EventReplay]([]byte(`{"limit":7,"provider":"stripe","to":"2026-11-29"}`))
	if assert.Equal(t, "problem", p, nil) {
		assert.Equal(t, "Limit", got.Limit, 7)
		assert.Equal(t, "Provider", got.Provider, "stripe")
		assert.Equal(t, "To", got.To, "2026-11-29")
	}
	for body, detail := range map[string]string{
		`{"providr":"x"}`:                 "`providr` is not a field of this request; did you mean `provider`?",
		`{"source":""}`:                   "source is not 1 to 64",
		`{"from":"1969-12-31"}`:           "from must be a time",
		`{"from":"2026-11-29T25:00:00Z"}`: "from is not a valid time",
		`{"status":"cached"}`:             "status must be one of delivery_failed, queued",
		`{"type":"` + strings.Repeat("x", fsm.MaxEventTypeBytes+1) + `"}`: "type is not 1 to 256",
	} {
		if _, p := bindAs[types.EventReplay]([]byte(body)); p == nil || !strings.HasPrefix(p.Detail, detail) {
			t.Errorf("%s: got %+v, want %q", body, p, detail)
		}
	}
}

func TestBindingOfOptionalParameters(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{"": "", "counts=true": "true", "counts=false&limit=3": "false"} {
		in, p := bindQueryAs[types.EventQuery](query)
		got := ""
		if in.Counts != nil {
			got = strconv.FormatBool(*in.Counts)
		}
		if p != nil || got != want {
			t.Errorf("%s: counts is %q, %+v", query, got, p)
		}
	}
}

func TestBindingOfSimulations(t *testing.T) {
	t.Parallel()
	for body, detail := range map[string]string{
		`{"provider":"stripe","amount":1,"currency":"usd","finalStatus":"x"}`: `finalStatus must be won or lost, not "x"`,
		`{"provider":"stripe","amount":1,"currency":"us1"}`:                   `currency must be a three-letter code such as eur, not "us1"`,
		`{"provider":"stripe","amount":1}`:                                    "currency is missing",
	} {
		if _, p := bindAs[types.Simulation]([]byte(body)); p == nil || p.Detail != detail {
			t.Errorf("%s: got %+v, want %q", body, p, detail)
		}
	}
}

// TestBindingReadsListsAndObjects: a list that is empty differs from one that is absent, and details name the whole path.
func TestBindingReadsListsAndObjects(t *testing.T) {
	t.Parallel()
	type inner struct {
		Must string `json:"must" required:"true" maxBytes:"4"`
	}
	type embedded struct {
		Numbers []int64 `json:"numbers" maxItems:"2" minimum:"1" maximum:"9"`
		Inner   *inner  `json:"inner" maxBytes:"24"`
	}
	type request struct {
		Names []string `json:"names" minItems:"1" maxItems:"2" minBytes:"1" maxBytes:"3"`
		embedded
	}
	for body, want := range map[string]request{
		`{}`: {},
		`{"names":null,"numbers":null,"inner":null}`:   {},
		`{"names":["a","bcd"],"numbers":[]}`:           {Names: []string{"a", "bcd"}, embedded: embedded{Numbers: []int64{}}},
		`{"numbers":[9,9],"inner":{ "must" : "a b" }}`: {embedded: embedded{Numbers: []int64{9, 9}, Inner: &inner{"a b"}}},
	} {
		if got, p := bindAs[request]([]byte(body)); p != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %+v", body, got, p)
		}
	}
	for _, r := range []refusal{
		{"", `{"names":[]}`, problem.InvalidField, "names is empty"},
		{"", `{"names":["a","b","c"]}`, problem.InvalidField, "names has more than 2 elements"},
		{"", `{"names":["a","a"]}`, problem.InvalidField, "names contains a duplicate element"},
		{"", `{"names":["abcd"]}`, problem.InvalidField, "names[0] is not 1 to 3 bytes long"},
		{"", `{"names":["a",null]}`, problem.InvalidField, "names[1] is not a string"},
		{"", `{"numbers":[1,0]}`, problem.InvalidField, "numbers[1] must be between 1 and 9"},
		{"", `{"numbers":[null]}`, problem.InvalidField, "numbers[0] is not an integer"},
		{"", `{"inner":[]}`, problem.InvalidField, "inner is not an object"},
		{"", `{"inner":{}}`, problem.MissingField, "inner.must is missing"},
		{"", `{"inner":{"must":true}}`, problem.InvalidField, "inner.must is not a string"},
		{"", `{"inner":{"mist":"a"}}`, problem.UnknownField, "`inner.mist` is not a field of this request; did you mean `must`?"},
		{"", `{"inner":{"must":"a"` + strings.Repeat(" ", 24) + `}}`, problem.InvalidField, "inner is longer than 24 bytes"},
		{"", `{"inner":{"must":"a"},"number":1}`, problem.UnknownField, "`number` is not a field of this request; did you mean `numbers`?"},
	} {
		_, p := bindAs[request]([]byte(r.body))
		r.check(t, p)
	}
}

// A field without a bound, or of a type that is not supported, is found when the server starts.
func TestBindingRefusesUnboundedFields(t *testing.T) {
	t.Parallel()
	for _, v := range []any{
		struct {
			A string `json:"a"`
		}{},
		struct {
			A int64 `json:"a"`
		}{},
		struct {
			A float64 `json:"a" maximum:"1"`
		}{},
		struct {
			A string `maxBytes:"1"`
		}{},
		struct {
			A string `json:"a" maxBytes:"x"`
		}{},
		struct {
			A []string `json:"a" maxBytes:"1"`
		}{},
		struct {
			A []int64 `json:"a" maxItems:"1"`
		}{},
		struct {
			A struct {
				B string `json:"b"`
			} `json:"a"`
		}{},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%T is accepted", v)
				}
			}()
			NewBinding(reflect.TypeOf(v))
		}()
	}
}

func TestRecordQuery(t *testing.T) {
	t.Parallel()
	got, p := bindQueryAs[types.RecordQuery]("scope=a+b%26&key=%C3%A9%3D&later=%20&consistency=stale&&ticket=x")
	if want := (types.RecordQuery{Scope: "a b&", Key: "é=", Consistency: "stale"}); p != nil || got != want {
		t.Fatalf("got %+v, %+v", got, p)
	}
	for raw, detail := range map[string]string{
		"scope=a&scope=b":                 "scope is specified twice",
		"scope=a&scope=a":                 "scope is specified twice",
		"scope=":                          "scope is not 1 to 128",
		"key=%00":                         "key contains a control",
		"key=%C2%85":                      "key contains a control",
		"key=%FF":                         "key is not valid UTF-8",
		"key=%zz":                         "percent-encoded",
		"key=%4":                          "percent-encoded",
		"%zz=1":                           "percent-encoded",
		"consistency=strong":              "consistency must be stale",
		"consistency=":                    "consistency",
		"key=" + strings.Repeat("k", 513): "key is not 1 to 512",
	} {
		_, p := bindQueryAs[types.RecordQuery](raw)
		if assert.NotEqual(t, raw+": problem", p, nil) {
			assert.Equal(t, raw+": kind", p.Kind, problem.InvalidField)
			assert.Contains(t, raw+": detail", p.Detail, detail)
		}
	}
}

func TestEscapeStrayPercents(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"":                   "",
		"a=b+c&&d=50%25":     "a=b+c&&d=50%25",
		"a=50%&b=%41&%=%41%": "a=50%25&b=%41&%25=%2541%25",
		"strict=%&a=%":       "strict=%&a=%25",
		"%73trict=%":         "%73trict=%",
		"strict%=1":          "strict%25=1",
	} {
		assert.Equal(t, raw, EscapeStrayPercents(raw, "strict"), want)
	}
}
