package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"
)

const (
	// GossipKeyBytes is the length of a gossip key: AES-256.
	GossipKeyBytes = 32
	// MaxGossipKeys is the largest number of keys in a file of gossip keys. During a key rotation, the file holds two.
	MaxGossipKeys = 8
)

// gossipKeys are the keys of gossip. The first one encrypts; all of them decrypt.
//
// To replace a key while all nodes keep understanding each other, finish each step on all nodes before the next one:
//
//  1. Add the new key as the second line. Now all nodes can decrypt with it.
//  2. Move it to the first line. Now all nodes encrypt with it.
//  3. Remove the old key.
//
// Each node logs when it has reloaded the file.
type gossipKeys struct {
	ring *memberlist.Keyring
	file *Reloaded[[][]byte]
}

// loadGossipKeys reads a file of base64 keys, or returns nil if path is "".
func loadGossipKeys(path string) (*gossipKeys, error) {
	if path == "" {
		return nil, nil
	}
	file, err := NewReloaded(func() ([][]byte, error) { return ReadGossipKeys(path) }, path)
	if err != nil {
		return nil, fmt.Errorf("gossip keys: %w", err)
	}
	keys := file.Current()
	ring, err := memberlist.NewKeyring(keys, keys[0])
	if err != nil {
		return nil, fmt.Errorf("gossip keys: %w", err)
	}
	return &gossipKeys{ring: ring, file: file}, nil
}

// keyring returns memberlist's keyring. reload keeps it up to date.
func (g *gossipKeys) keyring() *memberlist.Keyring { return g.ring }

// primary returns the fingerprint of the key that encrypts.
func (g *gossipKeys) primary() string { return GossipKeyFingerprint(g.file.Current()[0]) }

// reload reads the file again and updates the keyring in use. If the file is not usable, the old keys stay in use. reload
// then returns an error, but does not repeat that error in later calls.
func (g *gossipKeys) reload() (changed bool, err error) {
	changed, err = g.file.Reload()
	if err != nil {
		return false, fmt.Errorf("the node keeps its old gossip keys: %w", err)
	}
	if !changed {
		return false, nil
	}
	if err := replaceKeys(g.ring, g.file.Current()); err != nil {
		return false, fmt.Errorf("change the gossip keys: %w", err)
	}
	return true, nil
}

// replaceKeys replaces the keys of a keyring that is in use. The keys were checked before, so only a bug can make a step fail.
func replaceKeys(ring *memberlist.Keyring, keys [][]byte) error {
	if err := errors.Join(ring.AddKey(keys[0]), ring.UseKey(keys[0])); err != nil {
		return err
	}
	// memberlist's GetKeys returns the keyring's own slice, so readers use that slice without a lock. RemoveKey shifts the
	// keys that follow the removed key within the same slice, which would race with those readers. Removing the last key
	// shifts nothing. So remove keys from the end, and then add back any removed keys that must stay.
	old := ring.GetKeys()
	gone := slices.IndexFunc(old, func(k []byte) bool { return !containsKey(keys, k) })
	if gone >= 0 {
		for _, key := range slices.Backward(old[gone:]) {
			if err := ring.RemoveKey(key); err != nil {
				return err
			}
		}
	}
	for _, key := range keys {
		if err := ring.AddKey(key); err != nil {
			return err
		}
	}
	return nil
}

func containsKey(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

// GossipKeyFingerprint identifies a key without revealing it: the first 8 hexadecimal digits of its SHA-256.
func GossipKeyFingerprint(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:4])
}

// ReadGossipKeys reads a file of 1 to MaxGossipKeys keys, one per line, each GossipKeyBytes long and in base64. It skips
// empty lines and lines that begin with #. The file must be readable only by its owner.
func ReadGossipKeys(path string) ([][]byte, error) {
	content, err := ReadSecretFile(path)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	number := 0
	for line := range strings.Lines(string(content)) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		// The error must not quote the line, which may be a key with a typing mistake.
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(key) != GossipKeyBytes {
			return nil, fmt.Errorf("%s, line %d: the key must be %d bytes in base64", path, number, GossipKeyBytes)
		}
		if containsKey(keys, key) {
			return nil, fmt.Errorf("%s, line %d: duplicate key", path, number)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > MaxGossipKeys {
		return nil, fmt.Errorf("%s contains %d keys, but must contain 1 to %d", path, len(keys), MaxGossipKeys)
	}
	return keys, nil
}
