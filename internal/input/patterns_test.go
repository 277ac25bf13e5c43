package input

import (
	"errors"
	"slices"
	"testing"
)

func TestPatterns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text string
		want []string
		err  error
	}{
		{text: " , ", want: []string{}},
		{text: `""`, want: []string{}},
		{text: "invoice.*, 'refund.*',", want: []string{"invoice.*", "refund.*"}},
		{text: `"Order Created", “Order *”,user's`, want: []string{"Order Created", "Order *", "user's"}},
		{text: "invoice.* refund.*", err: ErrSpaceInPattern},
		{text: "invoice.*;refund.*", err: ErrSpaceInPattern},
		{text: "a,invoice.*\u00a0refund.*", err: ErrSpaceInPattern},
		{text: `"invoice.*" "refund.*"`, err: ErrSpaceInPattern},
		{text: `"invoice.*" refund.*`, err: ErrSpaceInPattern},
		{text: `"invoice.*,refund.*"`, err: errStrayQuote},
	} {
		got, err := Patterns(c.text)
		if !errors.Is(err, c.err) {
			t.Errorf("%s: got the error %v, want %v", c.text, err, c.err)
		}
		if !slices.Equal(got, c.want) || (got == nil) != (c.want == nil) {
			t.Errorf("%s: got %#v, want %#v", c.text, got, c.want)
		}
	}
}

func TestFormattedPatternsAreReadBack(t *testing.T) {
	t.Parallel()
	want := []string{"invoice.*", "Order Created", `disk 5"`, `"open`, `say "hi" now`, "users'", "a;b"}
	got, err := Patterns(FormatPatterns(want))
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}
