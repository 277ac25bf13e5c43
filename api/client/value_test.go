package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func returning[T any](value T, err error) func(context.Context, *client.Lock) (T, error) {
	return func(context.Context, *client.Lock) (T, error) { return value, err }
}

func neverRuns[T any](context.Context, *client.Lock) (T, error) { panic("the work ran") }

// logged collects the warnings of a test that is not parallel.
func logged(t *testing.T) *bytes.Buffer {
	before, text := log.Writer(), new(bytes.Buffer)
	log.SetOutput(text)
	t.Cleanup(func() { log.SetOutput(before) })
	return text
}

type panics struct{}

func (panics) MarshalJSON() ([]byte, error) { panic(strings.Repeat("é", 1000)) }

func TestValueNotKept(t *testing.T) {
	warnings := logged(t)
	for reason, value := range map[string]any{
		"unsupported type: chan int": make(chan int),
		"unsupported value: +Inf":    math.Inf(1),
		"the encoder panicked":       panics{},
		"larger than the limit":      strings.Repeat("x", 300_000),
		"larger than a record":       strings.Repeat("x", 2<<20),
	} {
		c, clock := clienttest.New(t)
		if got, err := client.Once(t.Context(), c, "s", "k", returning(value, nil)); got != value || err != nil {
			t.Errorf("%s: the first caller got a %T, %v; want its own value and nil", reason, got, err)
		}
		clock.Advance(time.Hour)
		_, err := client.Once(t.Context(), c, "s", "k", neverRuns[any])
		if !errors.Is(err, client.ErrValueNotKept) {
			t.Errorf("%s: error of a later caller = %v, want ErrValueNotKept", reason, err)
		} else if !strings.Contains(err.Error(), reason) {
			t.Errorf("error of a later caller = %q, want the reason %q", err, reason)
		}
		if _, final := errors.AsType[*client.FinalError](err); final {
			t.Errorf("%s: error of a later caller = %v, want one that is no FinalError", reason, err)
		}
		if !strings.Contains(warnings.String(), reason) {
			t.Errorf("log = %q, want the reason %q", warnings, reason)
		}

		found, _ := c.Record(t.Context(), types.RecordQuery{Scope: "s", Key: "k"})
		r := found.Record
		if r.Status != 410 {
			t.Errorf("%s: saved status = %d, want 410", reason, r.Status)
		}
		if len(r.Body) > 300 {
			t.Errorf("%s: saved body has %d bytes, want at most 300", reason, len(r.Body))
		}
		if want := `","code":"value_not_kept"}`; !bytes.HasSuffix(r.Body, []byte(want)) {
			t.Errorf("%s: saved body = %s, want the suffix %s", reason, r.Body, want)
		}
	}
}

func TestFiberResponseNotKept(t *testing.T) {
	logged(t)
	c, _ := clienttest.New(t)
	s := client.FiberStorage{Client: c, Scope: "fiber"}
	if err := s.SetWithContext(t.Context(), "k", make([]byte, 300_000), time.Hour); err != nil {
		t.Error(err)
	}
	if _, err := s.GetWithContext(t.Context(), "k"); !errors.Is(err, client.ErrValueNotKept) {
		t.Errorf("error of GetWithContext = %v, want ErrValueNotKept", err)
	}
}

func TestLongFinalErrorIsSaved(t *testing.T) {
	t.Parallel()
	c, _ := clienttest.New(t)
	client.Once(t.Context(), c, "s", "k", returning(0, client.Final(errors.New("declined\xff"+strings.Repeat("é", 200_000)))))
	_, err := client.Once(t.Context(), c, "s", "k", neverRuns[int])
	if _, final := errors.AsType[*client.FinalError](err); !final || !strings.HasPrefix(err.Error(), "declinedéé") {
		t.Errorf("error of a later caller = %.100v, want a FinalError that begins with %q", err, "declinedéé")
	}
}

func TestNumbersInsideAny(t *testing.T) {
	t.Parallel()
	type extra struct{ Extra map[string]any }
	type order struct {
		ID int64
		extra
		Raw json.Number
	}
	c, _ := clienttest.New(t)
	for _, n := range []struct {
		saved string
		want  any
	}{
		{"9007199254740993", json.Number("9007199254740993")},
		{"-18446744073709551615", json.Number("-18446744073709551615")},
		{"1234567890123456800", json.Number("1234567890123456800")},
		{"0.12345678901234567890", json.Number("0.12345678901234567890")},
		{"1e999", json.Number("1e999")},
		{"9007199254740992", float64(1 << 53)},
		{"1000000000000000000", 1e18},
		{"0.30000000000000004", 0.30000000000000004},
		{"-19.90", -19.9},
		{"1E+21", 1e21},
		{"0", 0.0},
	} {
		for _, work := range []func(context.Context, *client.Lock) (order, error){
			returning(order{math.MaxInt64 / 10, extra{map[string]any{"n": []any{json.Number(n.saved), 7, "7", nil}}}, "1"}, nil), neverRuns[order],
		} {
			got, err := client.Once(t.Context(), c, "nested", n.saved, work)
			if want := (order{math.MaxInt64 / 10, extra{map[string]any{"n": []any{n.want, 7.0, "7", nil}}}, "1"}); !reflect.DeepEqual(got, want) {
				t.Errorf("got %#v, %v; want %#v", got, err, want)
			}
		}
		if got, err := client.Once(t.Context(), c, "alone", n.saved, returning[any](json.Number(n.saved), nil)); got != n.want {
			t.Errorf("got %#v, %v; want %#v", got, err, n.want)
		}
	}
}

type money struct{ cents int }

func TestSilentLossIsNamed(t *testing.T) {
	warnings := logged(t)
	type base struct{ ID string }
	for _, c := range []struct {
		value any
		want  string
	}{
		{money{5}, "the unexported field cents of client_test.money"},
		{map[string]any{"a": []any{&money{5}}}, "field cents"},
		{struct{ Err error }{errors.New("declined")}, "of errors.errorString"},
		{*big.NewInt(5), "of big.Int"},
		{"\xff", "not UTF-8"},
		{[]any{time.Now(), big.NewInt(5), []byte{0xff}, struct{ base }{base{"1"}}, nil}, ""},
		{struct {
			Skipped money `json:"-"`
		}{money{5}}, ""},
	} {
		warnings.Reset()
		shared, _ := clienttest.New(t)
		for _, key := range []string{"1", "2"} {
			if _, err := client.Once(t.Context(), shared, "s", key, returning(c.value, nil)); err != nil {
				t.Error(err)
			}
		}
		if got := warnings.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(len(c.want), 1) {
			t.Errorf("%T: got %q, want %q once", c.value, got, c.want)
		}
	}
}

// rejects reports whether Once rejects the type of a value, before it claims the key.
func rejects[T any](t *testing.T, value T) bool {
	c, _ := clienttest.New(t)
	_, err := client.Once(t.Context(), c, "s", "k", returning(value, nil))
	found := assert.MustGet(c.Record(t.Context(), types.RecordQuery{Scope: "s", Key: "k"}))
	return err != nil && strings.Contains(err.Error(), "export a field") && found.State == "absent"
}

func TestResultWithoutAFieldForJSONIsRejected(t *testing.T) {
	logged(t)
	type base struct{ ID string }
	type list struct {
		*list
		value int
	}
	type skipped struct {
		Cents int `json:"-"`
	}
	type partly struct {
		ID    string
		cents int
	}
	// The next two have the fields that generators give to an empty protobuf message, and to an empty output of an SDK.
	type emptyMessage struct {
		unknownFields []byte
		sizeCache     int32
	}
	type emptyOutput struct{ _ struct{} }

	for name, got := range map[string]bool{
		"private fields":            rejects(t, money{5}),
		"a pointer":                 rejects(t, &money{5}),
		"embedded private fields":   rejects(t, struct{ *money }{&money{5}}),
		"a type that embeds itself": rejects(t, list{list: nil, value: 5}),
		"skipped fields":            rejects(t, skipped{5}),
	} {
		assert.Equal(t, "rejection of "+name, got, true)
	}
	for name, got := range map[string]bool{
		"struct{}":               rejects(t, struct{}{}),
		"time.Time":              rejects(t, time.Now()),
		"big.Int":                rejects(t, *big.NewInt(5)),
		"*big.Int":               rejects(t, big.NewInt(5)),
		"an embedded marshaler":  rejects(t, struct{ time.Time }{time.Now()}),
		"embedded public fields": rejects(t, struct{ base }{base{"1"}}),
		"one public field":       rejects(t, partly{"1", 5}),
		"an empty message":       rejects(t, &emptyMessage{unknownFields: nil, sizeCache: 0}),
		"an empty output":        rejects(t, &emptyOutput{}),
	} {
		assert.Equal(t, "rejection of "+name, got, false)
	}
}

// json.Marshal calls the method of a pointer only if it gets a pointer.
func TestResultWhosePointerEncodesItIsKept(t *testing.T) {
	warnings := logged(t)
	c, _ := clienttest.New(t)
	for _, work := range []func(context.Context, *client.Lock) (big.Int, error){returning(*big.NewInt(5), nil), neverRuns[big.Int]} {
		if got, err := client.Once(t.Context(), c, "s", "k", work); got.Int64() != 5 || err != nil || warnings.Len() > 0 {
			t.Errorf("Once = %v, %v, with the warnings %q; want 5", &got, err, warnings)
		}
	}
}

func TestEncoderAndDecoder(t *testing.T) {
	warnings := logged(t)
	c, _ := clienttest.New(t)
	encoder := client.Encoder(func(m money) ([]byte, error) { return json.Marshal(m.cents) })
	decoder := client.Decoder(func(saved []byte) (m money, err error) {
		err = json.Unmarshal(saved, &m.cents)
		return money{-m.cents}, err
	})
	for _, work := range []func(context.Context, *client.Lock) (money, error){returning(money{5}, nil), neverRuns[money]} {
		if got, err := client.Once(t.Context(), c, "s", "k", work, encoder, decoder); got.cents != -5 || warnings.Len() > 0 {
			t.Errorf("Once = %v, %v, with the log %q; want -5 cents and an empty log", got, err, warnings)
		}
	}
	if _, err := client.Once(t.Context(), c, "s", "other type", neverRuns[int], encoder); err == nil {
		t.Error("an encoder of another type was accepted")
	}
	client.Once(t.Context(), c, "s", "no JSON", returning(1, nil), client.Encoder(func(int) ([]byte, error) { return []byte("{"), nil }))
	if _, err := client.Once(t.Context(), c, "s", "no JSON", neverRuns[int]); !errors.Is(err, client.ErrValueNotKept) {
		t.Errorf("error after an encoder that returned no JSON = %v, want ErrValueNotKept", err)
	}
}
