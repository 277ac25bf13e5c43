package idempotency

import (
	"bytes"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// The test is not parallel, because it counts what the process allocates.
func TestFormOfManyPairsTakesLittleMemory(t *testing.T) {
	r := httptest.NewRequest("POST", "/", nil)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, pair := range []string{"&", "a&"} {
		body := bytes.Repeat([]byte(pair), fingerprintBytes/len(pair))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		newCanonical(r, body)
		runtime.ReadMemStats(&after)
		if took := (after.TotalAlloc - before.TotalAlloc) >> 20; took > 6 {
			t.Errorf("1 MiB of %q allocates %d MiB, want at most 6", pair, took)
		}
	}
}

// FuzzSortPairs compares with the definition of the canonical form.
func FuzzSortPairs(f *testing.F) {
	for _, text := range []string{"", "&", "b=2&&=x&a=1&&b=1&a&=&", "ab=1&a=2&a!=3&a=1=0", "&&a"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		pairs := strings.Split(text, "&")
		slices.SortStableFunc(pairs, func(a, b string) int {
			return strings.Compare(strings.Split(a, "=")[0], strings.Split(b, "=")[0])
		})
		if got, want := string(sortPairs([]byte(text))), strings.Join(pairs, "&"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
