package problem

import (
	"errors"
	"testing"

	"github.com/syllecta/syllecta/cluster"
)

func TestQuoteCutsWhatMayBeASecret(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"sha3":                        `"sha3"`,
		"a\nb":                        `"a\nb"`,
		"fifteen-letters":             `"fifteen-letters"`,
		"0123456789abcdef":            `"01234567…"`,
		"ck_0123456789abcdefghijklmn": `"ck_01234…"`,
	} {
		if got := Quote(value); got != want {
			t.Errorf("Quote(%q) = %s, want %s", value, got, want)
		}
	}
}

// The Redis-compatible endpoint repeats these details in its replies, which are a stable interface.
func TestDetailsOfRedisRepliesStay(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		cluster.ErrStorageFull: "no locks are granted and no records created until there is space; results for locks are still saved",
		cluster.ErrMemoryFull: "memory is nearly full: no locks are granted and no records created until there is room; " +
			"results for locks are still saved",
		cluster.ErrBusy:          "too many requests are queued; nothing was changed",
		errors.New("unexpected"): "the request failed inside the node; its log tells more",
	} {
		if got := OfError(err).Detail; got != want {
			t.Errorf("%v: got the detail %q, want %q", err, got, want)
		}
	}
}
