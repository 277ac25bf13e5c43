package cli

import "testing"

func TestTextKeepsItsDirection(t *testing.T) {
	t.Parallel()
	if got := Row("a\u202eb\u2067c\u2028", "שלום 👩\u200d💻"); got[0] != "a\uFFFDb\uFFFDc\uFFFD" || got[1] != "שלום 👩\u200d💻" {
		t.Errorf("%q", got)
	}
}
