package tomlfile

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

func mustParse(t *testing.T, text string) *Document {
	t.Helper()
	d, err := ParseSettings([]byte(text))
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return d
}

func TestPastedSpaces(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a\u00a0=\u00a01":                    "map[a:1]",
		"a = [\u202f1,\u00a02\u200b]":        "map[a:[1 2]]",
		"[\u00a0t\u00a0]\n'a'\u2009= 1":      "map[t:map[a:1]]",
		"a = {\u00a0b = 1 }\u00a0# it's one": "map[a:map[b:1]]",
		"a\u00a0= 'x\u00a0y'":                "map[a:x\u00a0y]",
		"\ufeff\ufeffa = 1\n":                "map[a:1]",
		"\ufeffa = 1\r\n":                    "map[a:1]",
	} {
		if got := fmt.Sprint(mustParse(t, text).Values); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestErrorsNameTheCharacter(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"\na = “x”":   "line 2, column 5: the character U+201C '“'",
		"ä = 1":       "line 1, column 1: the character U+00E4 'ä'",
		"a = 1 – one": "line 1, column 7: the character U+2013 '–'",
		"a = ":        "line 1, column ",
		"a = '\xe4'":  "line 1 is not UTF-8",
	} {
		if _, err := ParseSettings([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestSet(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text    string
		section int
		value   any
		want    string
	}{
		{"", 0, 1, "k = 1\n"},
		{"# one\n  a = 1\n# two", 0, true, "# one\n  a = 1\nk = true\n# two\n"},
		{"k = [\n'x', # first\n\n]\n# stays\nb = 2\n", 0, nil, "# stays\nb = 2\n"},
		{"'k' = '''\nx\n'''\r\nb = 2\r\n", 0, []string{"a", `"`}, "k = [\"a\", \"\\\"\"]\r\nb = 2\r\n"},
		{"k = 1\n[[t]]\nk = 2\n\n[[t]]\n", 2, "x", "k = 1\n[[t]]\nk = 2\n\n[[t]]\nk = \"x\"\n"},
		{"a = 1\n", 0, nil, "a = 1\n"},
	} {
		d := mustParse(t, c.text)
		got, err := d.Set(d.Sections()[c.section], "k", c.value)
		if err != nil {
			t.Errorf("%q: %v", c.text, err)
		} else if string(got.Text()) != c.want {
			t.Errorf("%q: got %q, want %q", c.text, got.Text(), c.want)
		}
	}
}

// FuzzSet checks that an edit changes one value, and no other.
func FuzzSet(f *testing.F) {
	f.Add("a = [1,\n2]\r\nk\u00a0= 'x' # y\n[t]\nk = 2", "a\x00\"\\")
	f.Fuzz(func(t *testing.T, text, value string) {
		before, err := ParseSettings([]byte(text))
		if err != nil || !utf8.ValidString(value) {
			return
		}
		after, err := before.Set(before.Sections()[0], "k", value)
		if err != nil {
			return // k is a table, or the text is at its limit
		}
		want := map[string]any{}
		for key, old := range before.Values {
			want[key] = old
		}
		want["k"] = value
		if fmt.Sprint(after.Values) != fmt.Sprint(want) {
			t.Errorf("got %q, want %q", after.Values, want)
		}
	})
}
