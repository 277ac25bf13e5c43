package client

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"
)

type usualValue struct {
	Name    string `json:"name,omitempty"`
	Count   uint8
	Ratio   float32
	At      time.Time
	Takes   time.Duration
	Raw     json.RawMessage
	Next    *usualValue
	List    []int
	Map     map[string]string
	Any     any
	Err     error
	Skipped int `json:"-"`
}

type unusualValue struct {
	Number json.Number
	Bytes  []byte
	Pair   [2]int
	Quoted int            `json:",string"`
	Rest   map[string]any `json:",inline"`
}

// FuzzUnmarshalValue compares with package json, where a float64 keeps all numbers.
func FuzzUnmarshalValue(f *testing.F) {
	for _, seed := range []string{
		`{"name":"a\ud800","Count":255,"Ratio":0.1,"At":"2026-11-20T12:00:00.5+01:00","Raw":[1, 2],"List":[],"Map":{},"Any":[{"a":-0}]}`,
		`{"name":"é","At":"2026-11-20T12:00:00Z","Raw": [1, 2] ,"Next":{"Raw":null,"List":[null]},"Map":{"a":null},"Any":[{"a":-0},[],{}]}`,
		`{"NAME":"a"}`, `{"name":"a","name":"b"}`, `{"Count":256}`, `{"Count":1.0}`, `{"Count":-0}`, `{"Ratio":1e39}`, `{"Takes":5}`,
		`{"At":"2026-11-20T1:00:00Z"}`, `{"At":null}`, `{"Err":"a"}`, `{"Err":null}`, `{"Skipped":1,"-":2}`, "{\"name\":\"\xff\"}",
		`{"Number":1.50,"Bytes":[1],"Pair":[1],"Quoted":"1","other":2}`, `{"Number":"a"}`, `null`, `[999999999999999,0.00000000000001]`, `1e39`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if isJSON(body) != json.Valid(body) {
			t.Error("isJSON differs from json.Valid")
		}
		if !json.Valid(body) {
			return
		}
		sameAsJSON[float32](t, body)
		sameAsJSON[json.RawMessage](t, body)
		if !hasLongNumber(body) {
			sameAsJSON[usualValue](t, body)
			sameAsJSON[unusualValue](t, body)
			sameAsJSON[any](t, body)
		}
	})
}

func sameAsJSON[T any](t *testing.T, body []byte) {
	var want T
	wantErr := json.Unmarshal(body, &want)
	if got, err := unmarshalValue[T](body); !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Errorf("got %#v, %v; want %#v, %v", got, err, want, wantErr)
	}
}
