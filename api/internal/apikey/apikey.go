// Package apikey makes, recognises and hashes API keys, and makes the public ids of other things from the same alphabet.
package apikey

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
)

// An API key is "ck_", 43 random base62 characters (256 bits), and 6 characters of their CRC-32. By the prefix, secret
// scanners find published keys. By the checksum, the server refuses a mistyped key before it looks it up.
const (
	Prefix        = "ck_"
	SecretBytes   = 43
	checksumBytes = 6
	Bytes         = len(Prefix) + SecretBytes + checksumBytes
	HintBytes     = 4
)

// Alphabet has the characters of base62.
const Alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// New returns a random API key, and its last characters as a hint for people. It panics if random fails, which
// crypto/rand.Reader never does.
func New(random io.Reader) (secret, hint string) {
	b := append(make([]byte, 0, Bytes), Prefix...)
	b = appendRandomBase62(b, random, SecretBytes)
	b = appendChecksum(b, b[len(Prefix):])
	return string(b), string(b[len(b)-HintBytes:])
}

// Hash returns what the cluster stores of an API key: its HMAC-SHA-256 with the cluster's secret. A slow hash would add no
// security, because a key has 256 random bits.
func Hash(secretKey [32]byte, apiKey string) [32]byte {
	mac := hmac.New(sha256.New, secretKey[:])
	io.WriteString(mac, apiKey)
	return [32]byte(mac.Sum(nil))
}

// publicIDChars gives public ids 131 random bits.
const publicIDChars = 22

// NewPublicID returns a random id that begins with prefix.
func NewPublicID(prefix string) string {
	return string(appendRandomBase62([]byte(prefix), rand.Reader, publicIDChars))
}

// WellFormed reports whether s has the form and the checksum of an API key.
func WellFormed(s string) bool {
	if len(s) != Bytes || !strings.HasPrefix(s, Prefix) {
		return false
	}
	end := len(s) - checksumBytes
	var sum [checksumBytes]byte
	return string(appendChecksum(sum[:0], []byte(s[len(Prefix):end]))) == s[end:]
}

// appendRandomBase62 appends n characters. It skips bytes above the last multiple of 62, so that all characters are equally
// likely.
func appendRandomBase62(b []byte, random io.Reader, n int) []byte {
	const fair = 256 / len(Alphabet) * len(Alphabet)
	var draw [64]byte
	for n > 0 {
		if _, err := io.ReadFull(random, draw[:]); err != nil {
			panic(fmt.Sprintf("api: the source of randomness failed: %v", err))
		}
		for _, c := range draw {
			if n > 0 && int(c) < fair {
				b = append(b, Alphabet[int(c)%len(Alphabet)])
				n--
			}
		}
	}
	return b
}

func appendChecksum(b, secret []byte) []byte {
	sum := crc32.ChecksumIEEE(secret)
	for range checksumBytes {
		b = append(b, Alphabet[sum%uint32(len(Alphabet))])
		sum /= uint32(len(Alphabet))
	}
	return b
}

// minDistinctBytes tells a pattern from a random secret. Of the shortest random secrets, which have 24 bytes, one in 10^14 fails.
const minDistinctBytes = 12

// LooksRandom reports whether a secret that a user has supplied is more than a pattern.
func LooksRandom(secret []byte) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(secret)))) >= minDistinctBytes
}

// AppearsIn reports whether a text contains an API key. It goes by the checksum, because a node that forwards a webhook does not
// tell the leader the key with which it came.
func AppearsIn(text string) bool {
	for {
		at := strings.Index(text, Prefix)
		if at < 0 || len(text)-at < Bytes {
			return false
		}
		if WellFormed(text[at : at+Bytes]) {
			return true
		}
		text = text[at+len(Prefix):]
	}
}
