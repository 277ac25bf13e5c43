package main

import (
	"bytes"
	"encoding/json"
	"math"
	"testing"
)

func TestOrdersHaveAboutTheSize(t *testing.T) {
	t.Parallel()
	for _, want := range []int{minResultBytes, 200, 300, 500, 1024, 16 << 10, maxResultBytes} {
		body := newOrders(want).encoded(preloadedKey(7))
		if off := math.Abs(float64(len(body) - want)); off > max(80, float64(want)/20) || !json.Valid(body) {
			t.Errorf("%d bytes, want about %d: %.200s", len(body), want, body)
		}
	}
}

func TestOrdersFollowFromTheirKeys(t *testing.T) {
	t.Parallel()
	o := newOrders(1024)
	seen := make(map[string]bool)
	for i := range 200 {
		key := preloadedKey(i)
		made := o.of(key)
		if !bytes.Equal(o.encoded(key), o.encoded(key)) || made.ID != key || seen[made.Payment.ID] || seen[made.Items[0].SKU] {
			t.Fatalf("key %s: %+v", key, made)
		}
		seen[made.Payment.ID], seen[made.Items[0].SKU] = true, true
	}
}
