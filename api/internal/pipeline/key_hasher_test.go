package pipeline

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/fsm"
)

// TestHashKeyOfTheDirectory: keys hash the same whoever computes it, also after a restore has brought another secret.
func TestHashKeyOfTheDirectory(t *testing.T) {
	t.Parallel()
	s := bareServer(t, nil)
	for _, secret := range [][32]byte{{1}, {1}, {2}, {1}, {}} {
		for _, key := range []string{"", "ck_a", "ck_b", strings.Repeat("k", 500), "ck_a"} {
			if got, want := s.hashKey(&fsm.Directory{KeyHashSecret: secret}, key), apikey.Hash(secret, key); got != want {
				t.Errorf("%q under %x: %x, want %x", key, secret[:1], got, want)
			}
		}
	}
}
