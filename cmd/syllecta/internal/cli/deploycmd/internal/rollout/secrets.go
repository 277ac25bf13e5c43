package rollout

import (
	"crypto/subtle"
	"encoding/pem"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// sharedSecrets are the files that are equal on all nodes. The operator's directory has these files under the
// same names.
var sharedSecrets = []string{machine.CA, machine.GossipKey, machine.AdminToken, machine.KEK}

// keyList holds the entries of one of the sharedSecrets. An entry is a certificate in PEM, or a line of the file. The first
// entry is the one that is used to sign or encrypt.
type keyList []string

// keysIn parses the content of one of the sharedSecrets.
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

// with returns a copy of the list, and appends those of the given keys that the list lacks.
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

// readSecrets returns the shared secrets in the operator's directory. The content of a missing file is nil.
func (w workdir) readSecrets() (machine.Bundle, error) {
	secrets := machine.Bundle{}
	for _, name := range sharedSecrets {
		content, err := secretfile.ReadPublic(w.Path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		secrets[name] = content
	}
	return secrets, nil
}

// keysForNodes returns the keys of a shared secret that the nodes must have. For most secrets, these are the keys in the
// operator's directory.
//
// Key-encryption keys are the exception, because the operator's file kek may still contain keys that somebody has removed
// from the nodes. So the nodes keep the keys that they have. They also get the keys of the operator's file only if they have
// none, if the cluster is being rebuilt, or if a node reports a missing key.
func (s *survey) keysForNodes(name string) keyList {
	ours := keysIn(name, s.secrets[name])
	if name != machine.KEK {
		return ours
	}
	var ofMembers keyList
	for _, h := range s.secretHolders() {
		ofMembers = ofMembers.with(h.keys(name)...)
	}
	missesKEK := func(n types.Node) bool { return n.NodeReport != nil && n.KEKMissing }
	lacksKey := s.view != nil && slices.ContainsFunc(s.view.Nodes, missesKEK)
	if len(ofMembers) == 0 || lacksKey || len(s.members()) == 0 {
		return ofMembers.with(ours...)
	}
	return ofMembers
}

// saveKEKs writes the file kek in the operator's directory. If there are more than [envelope.MaxKEKs] keys, it first moves
// the surplus keys to the file retiredKEKs.
func (w workdir) saveKEKs(keys keyList) error {
	fitting := min(len(keys), envelope.MaxKEKs)
	if err := w.retireKEKs(keys[fitting:]); err != nil {
		return err
	}
	return w.Put(machine.KEK, keys[:fitting].text())
}

// retiredKEKs is a file in the operator's directory. It keeps the key-encryption keys that the nodes no longer have, because
// old backups need those keys.
const retiredKEKs = "kek.retired"

func (w workdir) retireKEKs(keys keyList) error {
	if len(keys) == 0 {
		return nil
	}
	earlier, err := secretfile.ReadPublic(w.Path(retiredKEKs))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := w.Put(retiredKEKs, keysIn(machine.KEK, earlier).with(keys...).text()); err != nil {
		return err
	}
	w.out.done("moved %s to %s", cli.Count(len(keys), "old key"), w.Path(retiredKEKs))
	return nil
}
