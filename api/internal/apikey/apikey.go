// Package apikey makes, recognises and hashes API keys. It also makes random public ids, which use the same alphabet.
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

// An API key is "ck_", 43 random base62 characters (256 bits), and 6 characters of their CRC-32. The prefix lets secret
// scanners find published keys. The checksum lets the server refuse a mistyped key without looking it up.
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

// Hash returns the HMAC-SHA-256 of an API key under the cluster's secret. The cluster stores this hash instead of the key. A
// slow hash would add no security, because a key has 256 random bits.
func Hash(secretKey [32]byte, apiKey string) [32]byte {
	mac := hmac.New(sha256.New, secretKey[:])
	io.WriteString(mac, apiKey)
	return [32]byte(mac.Sum(nil))
}

// publicIDChars is the number of random characters in a public id. They hold about 131 random bits.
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
	want := appendChecksum(sum[:0], []byte(s[len(Prefix):end]))
	return string(want) == s[end:]
}

// appendRandomBase62 appends n random characters. It discards random bytes of 248 or more (248 is the largest multiple of 62
// that fits into a byte), so that all characters are equally likely.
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

// minDistinctBytes is how many different byte values a secret needs to look random. The shortest random secrets have 24
// bytes, and only one in 10^14 of them fails this test.
const minDistinctBytes = 12

// LooksRandom reports whether a secret that a user has supplied has enough different bytes to be more than a simple pattern.
func LooksRandom(secret []byte) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(secret)))
	return len(distinct) >= minDistinctBytes
}

// AppearsIn reports whether a text contains any well-formed API key. The leader uses it to remove API keys from a webhook's
// headers and query.
//
// A webhook may have been sent with an API key. But if a follower has forwarded the webhook, it does not tell the leader
// which key that was. So the leader cannot search for that one key, and looks for any key instead.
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
