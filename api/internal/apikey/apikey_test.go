package apikey

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestNewAPIKey(t *testing.T) {
	t.Parallel()
	seen := make(map[string]bool)
	for range 200 {
		secret, hint := New(rand.Reader)
		assert.MustEqual(t, secret+": well formed", WellFormed(secret), true)
		assert.MustEqual(t, secret+": seen before", seen[secret], false)
		assert.MustEqual(t, secret+": length of the hint", len(hint), HintBytes)
		assert.MustEqual(t, secret+": hint", hint, secret[len(secret)-HintBytes:])
		seen[secret] = true
	}
	defer func() {
		if recover() == nil {
			t.Error("a failing source of randomness made a key")
		}
	}()
	New(iotest.ErrReader(iotest.ErrTimeout))
}

func TestRandomBase62IsFair(t *testing.T) {
	t.Parallel()
	count := make(map[byte]int)
	const draws = 62_000
	for _, c := range appendRandomBase62(nil, rand.Reader, draws) {
		count[c]++
	}
	for _, c := range []byte(Alphabet) {
		if n := count[c]; n < 800 || n > 1200 { // six standard deviations around 1000
			t.Errorf("%c came %d times of %d", c, n, draws)
		}
	}
}

func TestWellFormedAPIKey(t *testing.T) {
	t.Parallel()
	good, _ := New(rand.Reader)
	for i := range good {
		c := byte('x')
		if good[i] == c {
			c = 'y'
		}
		if changed := good[:i] + string(c) + good[i+1:]; WellFormed(changed) {
			t.Errorf("character %d changed: accepted", i)
		}
	}
	for _, bad := range []string{"", "ck_", good[:len(good)-1], good + "A", strings.Repeat("a", 10<<10)} {
		if WellFormed(bad) {
			t.Errorf("%.60q is accepted", bad)
		}
	}
}

var keySecret = [32]byte{1, 2, 3}

func TestHashKey(t *testing.T) {
	t.Parallel()
	mac := hmac.New(sha256.New, keySecret[:])
	mac.Write([]byte("ck_x"))
	if got := Hash(keySecret, "ck_x"); string(got[:]) != string(mac.Sum(nil)) {
		t.Errorf("got %x", got)
	}
}
