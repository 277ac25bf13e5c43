package main

import "testing"

func TestReplayPicksAmongThePreloadedKeys(t *testing.T) {
	t.Parallel()
	const n = preloadWorkers + 44
	saved, picked := &steady{keys: map[string]int{}}, &steady{keys: map[string]int{}}
	if err := forPreloadedKeys(t.Context(), n, saved.claim); err != nil || len(saved.keys) != n {
		t.Fatalf("%d keys, %v", len(saved.keys), err)
	}
	replay := cold(n, picked.claim)
	for range 50 * n {
		if err := replay(t.Context(), "new"); err != nil {
			t.Fatal(err)
		}
	}
	for key := range picked.keys {
		if saved.keys[key] != 1 || len(key) != keyBytes {
			t.Errorf("key %q was saved %d times", key, saved.keys[key])
		}
	}
	if len(picked.keys) != n {
		t.Errorf("%d of %d keys were picked", len(picked.keys), n)
	}
}
