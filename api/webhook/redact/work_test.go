package redact

import (
	"strings"
	"testing"
)

// TestLongNameIsReadOnce would copy 400 GB if each field were joined to the whole name of its parent.
func TestLongNameIsReadOnce(t *testing.T) {
	t.Parallel()
	head := `{"` + strings.Repeat("x", 2<<20) + `cards":{` + strings.Repeat(`"a":0,`, 100_000) + `"number":`
	if got := string(JSON([]byte(head + `1}}`))); got != head+`"[redacted]"}}` {
		t.Errorf("the result ends with %s", got[max(len(got)-40, 0):])
	}
}

// TestLongNumberInANameIsReadOnce would read 200 GB if each field checked whether its parent is an address.
func TestLongNumberInANameIsReadOnce(t *testing.T) {
	t.Parallel()
	head := `{"addressesV` + strings.Repeat("2", 2<<20) + `":{` + strings.Repeat(`"a":0,`, 100_000) + `"lat":`
	if got := string(JSON([]byte(head + `1}}`))); got != head+`"[redacted]"}}` {
		t.Errorf("the result ends with %s", got[max(len(got)-40, 0):])
	}
}

// TestRepeatedPiecesAreReadOnce would read at least 10 GB for each piece if a rule went over the text again at each match.
func TestRepeatedPiecesAreReadOnce(t *testing.T) {
	t.Parallel()
	for _, piece := range []string{
		"a@b.cd ", "a@b.cd+", "4242424242424242,", "?pin=1&", "&pin=&", "?a=pin:1 ", `<p name="a" `, "<name>a", "{ ", "a ", "a'", "[1]\n",
		"&a=a@b.cd", "&n=4242424242424242",
	} {
		text := strings.Repeat(piece, (1<<19)/len(piece))
		if hasMailAddress(piece) || hasCard(piece) { // which could end the text at its beginning
			text = "rejected, " + text
		}
		if got := Text(text); got == Redacted {
			t.Errorf("%q is hidden as a whole", piece)
		}
	}
}

// TestNamesInAFormAreReadOnce would read 25 GB if each name looked back through the whole tag for its value.
func TestNamesInAFormAreReadOnce(t *testing.T) {
	t.Parallel()
	text := "<" + strings.Repeat(`?key=name=" p i n:" `, 50_000) + "canary"
	if strings.Contains(Text(text), "canary") {
		t.Error("the text after a sensitive name is shown")
	}
}

// TestLongNameOfAnArrayIsReadOnce would read 200 GB if each element looked at the array's name again.
func TestLongNameOfAnArrayIsReadOnce(t *testing.T) {
	t.Parallel()
	head := `{"a` + strings.Repeat("2", 2<<20) + `":[` + strings.Repeat(`{"name":"a"},`, 100_000) + `{"name":"password","value":`
	if got := string(JSON([]byte(head + `1}]}`))); got != head+`"[redacted]"}]}` {
		t.Errorf("the result ends with %s", got[max(len(got)-40, 0):])
	}
}
