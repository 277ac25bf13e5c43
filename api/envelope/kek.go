package envelope

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/internal/secretfile"
)

const (
	// KEKBytes is the length of a key-encryption key: AES-256.
	KEKBytes = 32
	// MaxKEKs limits the number of keys in one file. During a key rotation, a file has two keys.
	MaxKEKs = 8
	// MaxKEKIDBytes bounds the id of a key-encryption key.
	MaxKEKIDBytes = 64

	kekIDPrefix      = "kek_"
	kekIDRandomBytes = 4
)

var kekIDPattern = regexp.MustCompile(fmt.Sprintf(`^[A-Za-z0-9][A-Za-z0-9._-]{0,%d}$`, MaxKEKIDBytes-1))

// KEKs are key-encryption keys. The first is the current one, which wraps data keys; all of them can unwrap. KEKs are
// immutable and safe for concurrent use. A nil *KEKs has no keys.
type KEKs struct{ keys []kek }

type kek struct {
	id     string
	aead   cipher.AEAD // prepends a random nonce
	digest [sha256.Size]byte
}

// LoadKEKs reads a file of key-encryption keys, in the format of ParseKEKs. The file must be accessible only to its owner.
func LoadKEKs(path string) (*KEKs, error) {
	content, err := secretfile.Read(path)
	if err != nil {
		return nil, err
	}
	keks, err := ParseKEKs(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keks, nil
}

// ParseKEKs parses 1 to MaxKEKs lines of the form id:key. The id has 1 to MaxKEKIDBytes letters, digits, dots, dashes or
// underscores, and begins with a letter or digit. The key has KEKBytes bytes, encoded in base64. Ids and keys must be
// unique. Empty lines and lines that begin with # are skipped. An error gives the line's number, and quotes nothing from the
// line except the id.
func ParseKEKs(content []byte) (*KEKs, error) {
	var lines kekLines
	number := 0
	for line := range strings.Lines(string(content)) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := lines.add(number, line); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
	if len(lines.keks.keys) == 0 {
		return nil, fmt.Errorf("no key-encryption key found; expected 1 to %d lines of the form id:key", MaxKEKs)
	}
	return &lines.keks, nil
}

// kekLines holds the lines parsed so far. secrets[i] and numbers[i] are the raw key and the line number of keks.keys[i].
type kekLines struct {
	keks    KEKs
	secrets [][]byte
	numbers []int
}

func (l *kekLines) add(number int, line string) error {
	id, secret, err := parseKEKLine(line)
	if err != nil {
		return err
	}
	for i, other := range l.keks.keys {
		if other.id == id {
			return fmt.Errorf("the id %s is already used on line %d", id, l.numbers[i])
		}
		if subtle.ConstantTimeCompare(l.secrets[i], secret) == 1 {
			return fmt.Errorf("the key %s has the same value as %s on line %d", id, other.id, l.numbers[i])
		}
	}
	if len(l.secrets) == MaxKEKs {
		return fmt.Errorf("there are more than %d key-encryption keys", MaxKEKs)
	}
	l.keks.keys = append(l.keks.keys, kek{id: id, aead: gcm(secret), digest: sha256.Sum256(secret)})
	l.secrets = append(l.secrets, secret)
	l.numbers = append(l.numbers, number)
	return nil
}

func parseKEKLine(line string) (id string, secret []byte, err error) {
	// The error must not contain an invalid id: it may be a key.
	id, text, found := strings.Cut(line, ":")
	if !found {
		return "", nil, errors.New("expected the form id:key")
	}
	id = strings.TrimSpace(id)
	if !kekIDPattern.MatchString(id) {
		return "", nil, fmt.Errorf("the id before the colon must be 1 to %d letters, digits, dots, dashes or underscores, "+
			"and must start with a letter or digit", MaxKEKIDBytes)
	}
	secret, err = base64.StdEncoding.Strict().DecodeString(strings.TrimSpace(text))
	if err != nil {
		return "", nil, fmt.Errorf("the key %s is not valid base64; expected %d bytes in base64", id, KEKBytes)
	}
	if len(secret) != KEKBytes {
		return "", nil, fmt.Errorf("the key %s has %d bytes; expected %d bytes in base64", id, len(secret), KEKBytes)
	}
	return id, secret, nil
}

// NewKEK creates a random key-encryption key. It returns the key's id, and the line to put into a key file, without a
// newline.
func NewKEK() (id, line string) {
	var random [kekIDRandomBytes + KEKBytes]byte
	_, _ = rand.Read(random[:]) // never fails (crypto/rand)
	id = kekIDPrefix + hex.EncodeToString(random[:kekIDRandomBytes])
	return id, id + ":" + base64.StdEncoding.EncodeToString(random[kekIDRandomBytes:])
}

// IDs returns the ids of all keys, the current one first.
func (k *KEKs) IDs() []string {
	if k == nil {
		return nil
	}
	ids := make([]string, len(k.keys))
	for i, key := range k.keys {
		ids[i] = key.id
	}
	return ids
}

// current returns the key that wraps data keys.
func (k *KEKs) current() (kek, error) {
	if k == nil {
		return kek{}, fmt.Errorf("%w: this node has none configured", ErrNoKEK)
	}
	return k.keys[0], nil
}

// named returns the key with that id.
func (k *KEKs) named(id string) (kek, error) {
	if k == nil {
		return kek{}, &MissingKEKError{ID: id}
	}
	i := slices.IndexFunc(k.keys, func(key kek) bool { return key.id == id })
	if i < 0 {
		return kek{}, &MissingKEKError{ID: id, HasOthers: true}
	}
	return k.keys[i], nil
}

// Format implements fmt.Formatter. It prints only the ids, whatever the verb, so that the keys never appear in printed text.
func (k KEKs) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "key-encryption keys %s", strings.Join(k.IDs(), " "))
}

// gcm returns AES-256-GCM that creates random nonces and prepends them.
func gcm(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic("a key of 32 bytes is always good: " + err.Error())
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic("a key of 32 bytes is always good: " + err.Error())
	}
	return aead
}
