package assert

import (
	"fmt"
	"io"
	"testing"
)

// outcome records a failure instead of failing the test.
type outcome struct {
	testing.TB
	message string
	ended   bool
}

func (o *outcome) Helper()                           {}
func (o *outcome) FailNow()                          { o.ended = true }
func (o *outcome) Errorf(format string, args ...any) { o.message += fmt.Sprintf(format, args...) }
func (o *outcome) Fatal(args ...any)                 { o.Fatalf("%s", fmt.Sprint(args...)) }

func (o *outcome) Fatalf(format string, args ...any) {
	o.Errorf(format, args...)
	o.FailNow()
}

func TestFailures(t *testing.T) {
	for _, tt := range []struct {
		check   func(testing.TB)
		message string
		ends    bool
	}{
		{func(t testing.TB) { Must(t, nil, io.EOF) }, "EOF", true},
		{func(t testing.TB) { Equal(t, "key", "", "a") }, `key = "", want "a"`, false},
		{func(t testing.TB) { MustEqual(t, "count", 1, 2) }, "count = 1, want 2", true},
		{func(t testing.TB) { Contains(t, "body", "ab", "a", "c") }, `body = ab, want it to contain "c"`, false},
		{func(t testing.TB) { Lacks(t, "body", "ab", "c", "b") }, `body = ab, want it not to contain "b"`, false},
		{func(t testing.TB) { ErrorContains(t, io.EOF, "a") }, `error = EOF, want it to contain "a"`, false},
		{func(t testing.TB) { ErrorContains(t, nil, "a") }, `got no error, want one that contains ["a"]`, false},
		{func(t testing.TB) { MustMatch(t, "ab", "^b") }, "want ^b in ab", true},
	} {
		var got outcome
		tt.check(&got)
		if want := (outcome{message: tt.message, ended: tt.ends}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestMustGetPanicsOnError(t *testing.T) {
	defer func() { Equal[any](t, "panic", recover(), io.EOF) }()
	Equal(t, "value", MustGet(1, nil), 1)
	MustGet(1, io.EOF)
}
