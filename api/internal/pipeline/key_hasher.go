package pipeline

import (
	"crypto/hmac"
	"crypto/sha256"
	"hash"
	"io"
	"sync"

	"github.com/syllecta/syllecta/fsm"
)

// keyHasher computes apikey.Hash for one secret. It is faster than apikey.Hash, because it prepares the secret once.
type keyHasher struct {
	secret [32]byte
	macs   sync.Pool // holds HMACs (hash.Hash) that are keyed with the secret
}

func newKeyHasher(secret [32]byte) *keyHasher {
	h := &keyHasher{secret: secret}
	h.macs.New = func() any { return hmac.New(sha256.New, secret[:]) }
	return h
}

func (h *keyHasher) hash(apiKey string) (sum [32]byte) {
	mac := h.macs.Get().(hash.Hash)
	mac.Reset()
	io.WriteString(mac, apiKey)
	mac.Sum(sum[:0])
	h.macs.Put(mac)
	return sum
}

// hashKey computes apikey.Hash with the secret dir.KeyHashSecret. That secret changes only if the cluster is bootstrapped or
// restored.
func (s *Server) hashKey(dir *fsm.Directory, apiKey string) [32]byte {
	h := s.keyHasher.Load()
	if h == nil || h.secret != dir.KeyHashSecret {
		h = newKeyHasher(dir.KeyHashSecret)
		s.keyHasher.Store(h)
	}
	return h.hash(apiKey)
}
