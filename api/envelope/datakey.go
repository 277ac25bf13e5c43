package envelope

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

const (
	// SealOverhead is how much longer a ciphertext is than its plaintext. The extra bytes are a version, the salt from which
	// the message's key is derived, a nonce and a tag.
	SealOverhead = 1 + saltBytes + gcmOverhead

	dataKeyBytes = 32
	saltBytes    = 16
	gcmOverhead  = 12 + 16 // nonce and tag

	// The versions of the two formats: that of a wrapped data key, and that of a sealed value. In both formats, the first
	// byte holds the version.
	wrappedVersion = 1
	sealedVersion  = 1

	// Labels ensure that a ciphertext for one use is invalid for another.
	wrapLabel = "syllecta data key"
	sealLabel = "syllecta sealed"
)

// DataKey encrypts and decrypts values of one tenant. It is immutable and safe for concurrent use.
type DataKey struct {
	secret  [dataKeyBytes]byte
	binding string
}

// NewDataKey creates a random data key, and wraps (encrypts) it with the current key-encryption key (KEK). The parameter
// binding names the owner of the data key, and Unwrap needs the same binding. The only possible error is ErrNoKEK.
func (k *KEKs) NewDataKey(binding string) (wrapped []byte, key *DataKey, err error) {
	key = &DataKey{binding: binding}
	_, _ = rand.Read(key.secret[:]) // never fails (crypto/rand)
	wrapped, err = k.wrap(key)
	if err != nil {
		return nil, nil, err
	}
	return wrapped, key, nil
}

// wrap encrypts a data key under the current KEK. The result has the version, the length of the KEK's id, that id, and the
// ciphertext.
func (k *KEKs) wrap(key *DataKey) ([]byte, error) {
	under, err := k.current()
	if err != nil {
		return nil, err
	}
	b := make([]byte, 0, 2+len(under.id)+dataKeyBytes+gcmOverhead)
	b = append(b, wrappedVersion, byte(len(under.id)))
	b = append(b, under.id...)
	additional := associated(wrapLabel, wrappedVersion, under.id, key.binding)
	return under.aead.Seal(b, nil, key.secret[:], additional), nil
}

// Unwrap decrypts a data key that was wrapped for the same binding. It returns ErrNoKEK if the needed KEK is missing, and
// ErrDamaged if wrapped is malformed, was changed, or has another binding.
func (k *KEKs) Unwrap(binding string, wrapped []byte) (*DataKey, error) {
	id, sealed, err := splitWrapped(wrapped)
	if err != nil {
		return nil, err
	}
	under, err := k.named(id)
	if err != nil {
		return nil, err
	}
	secret, err := under.aead.Open(nil, nil, sealed, associated(wrapLabel, wrappedVersion, id, binding))
	if err != nil || len(secret) != dataKeyBytes {
		return nil, fmt.Errorf("%w: the data key was modified or belongs to another tenant, or the id %s now refers to a different key",
			ErrDamaged, id)
	}
	return &DataKey{secret: [dataKeyBytes]byte(secret), binding: binding}, nil
}

// Rewrap wraps a data key under the current KEK. If the key was already wrapped under that KEK, `changed` is false. Rewrap
// returns the same errors as Unwrap.
func (k *KEKs) Rewrap(binding string, wrapped []byte) (again []byte, changed bool, err error) {
	key, err := k.Unwrap(binding, wrapped)
	if err != nil {
		return nil, false, err
	}
	current, err := k.current()
	if err != nil {
		return nil, false, err
	}
	if under, err := WrappedUnder(wrapped); err != nil || under == current.id {
		return wrapped, false, err
	}
	again, err = k.wrap(key)
	return again, err == nil, err
}

// WrappedUnder returns the id of the KEK that wraps a data key, or ErrDamaged.
func WrappedUnder(wrapped []byte) (id string, err error) {
	id, _, err = splitWrapped(wrapped)
	return id, err
}

func splitWrapped(wrapped []byte) (id string, sealed []byte, err error) {
	if len(wrapped) < 2 {
		return "", nil, fmt.Errorf("%w: the data key has only %d bytes", ErrDamaged, len(wrapped))
	}
	if wrapped[0] != wrappedVersion {
		return "", nil, fmt.Errorf("%w: the data key has version %d, this release reads version %d",
			ErrDamaged, wrapped[0], wrappedVersion)
	}
	rest := wrapped[2:]
	n := int(wrapped[1])
	if len(rest) != n+dataKeyBytes+gcmOverhead || !kekIDPattern.Match(rest[:n]) {
		return "", nil, fmt.Errorf("%w: the data key is truncated, or has no key-encryption key id", ErrDamaged)
	}
	return string(rest[:n]), rest[n:], nil
}

// Seal encrypts plain for a purpose. Open needs the same purpose. Every call returns different bytes.
func (d *DataKey) Seal(purpose string, plain []byte) []byte {
	b := make([]byte, 1+saltBytes, SealOverhead+len(plain))
	b[0] = sealedVersion
	_, _ = rand.Read(b[1:]) // never fails (crypto/rand)
	about := associated(sealLabel, sealedVersion, d.binding, purpose)
	return gcm(d.messageKey(b[1:], about)).Seal(b, nil, plain, about)
}

// Open decrypts what Seal returned for the same purpose, or returns ErrDamaged.
func (d *DataKey) Open(purpose string, sealed []byte) ([]byte, error) {
	if len(sealed) < SealOverhead {
		return nil, fmt.Errorf("%w: the ciphertext for %s has only %d bytes", ErrDamaged, purpose, len(sealed))
	}
	if sealed[0] != sealedVersion {
		return nil, fmt.Errorf("%w: the ciphertext for %s has version %d, this release reads version %d",
			ErrDamaged, purpose, sealed[0], sealedVersion)
	}
	about := associated(sealLabel, sealedVersion, d.binding, purpose)
	salt := sealed[1 : 1+saltBytes]
	text := sealed[1+saltBytes:]
	plain, err := gcm(d.messageKey(salt, about)).Open(nil, nil, text, about)
	if err != nil {
		return nil, fmt.Errorf("%w: it was modified, or was encrypted with a different key or for a purpose other than %s",
			ErrDamaged, purpose)
	}
	return plain, nil
}

// messageKey derives the key of one message.
func (d *DataKey) messageKey(salt, about []byte) []byte {
	key, err := hkdf.Key(sha256.New, d.secret[:], salt, string(about), dataKeyBytes)
	if err != nil {
		panic("a key of 32 bytes can always be derived: " + err.Error())
	}
	return key
}

// Format implements fmt.Formatter. It prints a placeholder for every format verb, so that the key never appears in printed
// text.
func (DataKey) Format(f fmt.State, _ rune) { fmt.Fprint(f, "data key") }

// associated returns the additional authenticated data for a ciphertext. Each part has a length prefix, so that different
// lists of parts never encode to the same bytes.
func associated(label string, version byte, parts ...string) []byte {
	b := append([]byte(label), 0, version)
	for _, part := range parts {
		b = binary.AppendUvarint(b, uint64(len(part)))
		b = append(b, part...)
	}
	return b
}
