package backoffice

import "testing"

func TestRecordWords(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{
		sayLapsed(0, false):          "No lapsed locks.",
		sayLapsed(1, false):          "1 lock lapsed without a result.",
		sayLapsed(31, false):         "31 locks lapsed without a result.",
		sayLapsed(1, true):           "More than 1 lock lapsed without a result.",
		sayLapsed(100, true):         "More than 100 locks lapsed without a result.",
		recordPath("a", "b&c", ""):   "?key=b%26c&scope=a",
		recordPath("a", "b", "done"): "?ask=done&key=b&scope=a",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
