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

// keysForNodes returns what the nodes are to have of a shared secret. The directory's kek may have keys that somebody has retired, so the
// nodes get those only when a cluster is rebuilt, or lacks a key.
func (r *Rollout) keysForNodes(name string) keyList {
	ours := keysIn(name, r.secrets[name])
	if name != machine.KEK {
		return ours
	}
	var ofMembers keyList
	for _, h := range r.witnesses() {
		ofMembers = ofMembers.with(h.keys(name)...)
	}
	lacksKey := r.view != nil && slices.ContainsFunc(r.view.Nodes, func(n types.Node) bool { return n.NodeReport != nil && n.KEKMissing })
	if len(ofMembers) == 0 || lacksKey || len(r.members()) == 0 {
		return ofMembers.with(ours...)
	}
	return ofMembers
}

// saveKEKs writes the directory's kek. The keys that do not fit go to retiredKEKs first.
func (r *Rollout) saveKEKs(keys keyList) error {
	fitting := min(len(keys), envelope.MaxKEKs)
	if err := r.retireKEKs(keys[fitting:]); err != nil {
		return err
	}
	return r.Dir.Put(machine.KEK, keys[:fitting].text())
}

// retiredKEKs is the file of the directory that keeps the keys which the nodes no longer have. Old backups need them.
const retiredKEKs = "kek.retired"

func (r *Rollout) retireKEKs(keys keyList) error {
	if len(keys) == 0 {
		return nil
	}
	earlier, err := secretfile.ReadPublic(r.Dir.Path(retiredKEKs))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := r.Dir.Put(retiredKEKs, keysIn(machine.KEK, earlier).with(keys...).text()); err != nil {
		return err
	}
	r.done("%s keeps %s", r.Dir.Path(retiredKEKs), cli.Count(len(keys), "old key"))
	return nil
}
