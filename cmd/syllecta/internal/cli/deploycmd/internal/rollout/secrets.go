package rollout

import (
	"crypto/subtle"
	"encoding/pem"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// sharedSecrets are the files that all nodes have alike, under the same names as in the directory.
var sharedSecrets = []string{machine.CA, machine.GossipKey, machine.AdminToken, machine.KEK}

// keyList has the entries of a shared file: certificates in PEM, or lines. The first entry signs or encrypts.
type keyList []string

// keysIn returns the entries of one of sharedSecrets.
func keysIn(name string, content []byte) keyList {
	var keys keyList
	if name == machine.CA {
		for _, cert := range parseCertificates(content) {
			keys = append(keys, strings.TrimSpace(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))))
		}
		return keys
	}
	for line := range strings.Lines(string(content)) {
		line = strings.TrimSpace(line)
		isComment := strings.HasPrefix(line, "#") && name != machine.AdminToken
		if line != "" && !isComment {
			keys = append(keys, line)
		}
	}
	return keys
}

func (h *Host) keys(name string) keyList { return keysIn(name, h.own[name]) }

func sameSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

func (l keyList) has(key string) bool {
	return slices.ContainsFunc(l, func(other string) bool { return sameSecret(key, other) })
}

func (l keyList) equal(other keyList) bool { return slices.EqualFunc(l, other, sameSecret) }

// with returns the list, followed by the keys that it lacks.
func (l keyList) with(more ...string) keyList {
	l = slices.Clone(l)
	for _, key := range more {
		if !l.has(key) {
			l = append(l, key)
		}
	}
	return l
}

func (l keyList) text() []byte { return []byte(strings.Join(l, "\n") + "\n") }

// readSecrets takes the shared secrets from the directory. Those that are missing stay nil.
func (r *Rollout) readSecrets() error {
	r.secrets = machine.Bundle{}
	for _, name := range sharedSecrets {
		content, err := secretfile.ReadPublic(r.Dir.Path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r.secrets[name] = content
	}
	return nil
}
