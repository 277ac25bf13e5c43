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
		{func(t testing.TB) { MustNotEqual(t, "count", 1, 1) }, "count = 1, want anything but 1", true},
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

func TestChecksReturnTheirResult(t *testing.T) {
	for _, tt := range []struct {
		check   func(testing.TB) bool
		message string // empty if the check passes
	}{
		{func(t testing.TB) bool { return NotEqual(t, "x", 1, 2) }, ""},
		{func(t testing.TB) bool { return NotEqual(t, "x", 1, 1) }, "x = 1, want anything but 1"},
		{func(t testing.TB) bool { return SliceEqual(t, "x", nil, []int{}) }, ""},
		{func(t testing.TB) bool { return SliceEqual(t, "x", []int{1}, []int{2}) }, "x = [1], want [2]"},
		{func(t testing.TB) bool { return DeepEqual(t, "x", new(int), new(int)) }, ""},
		{func(t testing.TB) bool { return DeepEqual(t, "x", []int{1}, nil) }, "x = [1], want []"},
		{func(t testing.TB) bool { return Less(t, "x", 1, 2) }, ""},
		{func(t testing.TB) bool { return Less(t, "x", 2, 2) }, "x = 2, want less than 2"},
		{func(t testing.TB) bool { return AtMost(t, "x", 2, 2) }, ""},
		{func(t testing.TB) bool { return AtMost(t, "x", 3, 2) }, "x = 3, want at most 2"},
		{func(t testing.TB) bool { return Greater(t, "x", 3, 2) }, ""},
		{func(t testing.TB) bool { return Greater(t, "x", 2, 2) }, "x = 2, want more than 2"},
		{func(t testing.TB) bool { return AtLeast(t, "x", 2, 2) }, ""},
		{func(t testing.TB) bool { return AtLeast(t, "x", 1, 2) }, "x = 1, want at least 2"},
		{func(t testing.TB) bool { return HasPrefix(t, "x", "ab", "a") }, ""},
		{func(t testing.TB) bool { return HasPrefix(t, "x", "ab", "b") }, `x = "ab", want the prefix "b"`},
		{func(t testing.TB) bool { return HasSuffix(t, "x", "ab", "b") }, ""},
		{func(t testing.TB) bool { return HasSuffix(t, "x", "ab", "a") }, `x = "ab", want the suffix "a"`},
		{func(t testing.TB) bool { return NoError(t, "x", nil) }, ""},
		{func(t testing.TB) bool { return NoError(t, "x", io.EOF) }, "x: EOF"},
		{func(t testing.TB) bool { return ErrorIs(t, "x", fmt.Errorf("read: %w", io.EOF), io.EOF) }, ""},
		{func(t testing.TB) bool { return ErrorIs(t, "x", nil, io.EOF) }, "x: error = <nil>, want EOF"},
	} {
		var got outcome
		Equal(t, "result", tt.check(&got), tt.message == "")
		Equal(t, "outcome", got, outcome{message: tt.message})
	}
}
