package gatewaycmd

import "testing"

// TestAliasesNameTheirProvider: a source that was created under an alias is found under it.
func TestAliasesNameTheirProvider(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{"WhatsApp": "meta", "svix": "standardwebhooks", "stripe": "stripe", "Later": "later"} {
		if got := providerName(typed); got != want {
			t.Errorf("%s: got %s, want %s", typed, got, want)
		}
	}
}
