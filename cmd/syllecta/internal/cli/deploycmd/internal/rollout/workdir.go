package rollout

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// workdir reads and writes the operator's directory.
type workdir struct {
	Directory
	out console
}

// directoryState is the operator's directory as a survey has found it.
type directoryState struct {
	root        string
	files       map[string]bool // by name
	clusterID   string          // "" if the directory is new
	cas         []*x509.Certificate
	nextCA      keyList             // the certificate in NextCAFile; empty if that file is missing or damaged
	archivedCAs []*x509.Certificate // the CAs that earlier runs have replaced
	cannotSign  error               // the result of [Directory.CanSign]
	// signsWithNextCA means that a rotation has already put the next CA's key into CAKeyFile.
	signsWithNextCA bool
	// lacksCertificates means that a rebuild needs a certificate which only the missing key of the CA could sign.
	lacksCertificates bool
	validUntil        map[string]time.Time // when the first certificate of a node expires, by the node's id

	founders     []string
	others       []string // the result of [Directory.Others] for the run's hosts
	synchronised []string
	revoked      keyList // the hashes in revokedFile

	forNewNodes    settings.Values
	forNewNodesErr error
}

func (d directoryState) path(name string) string { return filepath.Join(d.root, name) }

func (d directoryState) has(name string) bool { return d.files[name] }

// bootstrapping reports whether this run, or one that was interrupted, has begun to create a cluster.
func (d directoryState) bootstrapping() bool { return d.has(clusterIDFile) && d.clusterID == "" }

// read returns the present state of the directory.
func (w workdir) read(hosts []*Host) directoryState {
	d := directoryState{
		root:         w.Path(""),
		files:        map[string]bool{},
		clusterID:    w.ownClusterID(),
		cas:          w.CAs(),
		archivedCAs:  w.archivedCAs(),
		cannotSign:   w.CanSign(),
		validUntil:   map[string]time.Time{},
		founders:     w.Founders(),
		others:       w.Others(hosts),
		synchronised: w.synchronised(),
		revoked:      w.revokedInDirectory(),
	}
	for _, h := range hosts {
		d.validUntil[h.ID] = w.validUntil(h.ID)
	}
	if next, err := w.NextCA(false); err == nil {
		d.nextCA = keysIn(machine.CA, next)
		d.signsWithNextCA = w.signsWithNextCA()
	}
	d.forNewNodes, d.forNewNodesErr = w.ForNewNodes()
	entries, _ := os.ReadDir(d.root) // the first run creates the directory
	for _, entry := range entries {
		d.files[entry.Name()] = w.has(entry.Name())
	}
	return d
}

// signsWithNextCA reports whether CAKeyFile has the same key as NextCAFile. It reports false if a file is unreadable.
func (w workdir) signsWithNextCA() bool {
	key, _ := secretfile.ReadPublic(w.Path(CAKeyFile))
	next, _ := secretfile.ReadPublic(w.Path(NextCAFile))
	key = bytes.TrimSpace(key)
	return len(key) > 0 && bytes.Contains(next, key)
}

func (w workdir) archivedCAs() []*x509.Certificate {
	var archived []*x509.Certificate
	entries, _ := os.ReadDir(w.Path(oldFiles)) // most directories have no archive
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), machine.CA+".") {
			text, _ := readLocal(w.Path(oldFiles + "/" + entry.Name()))
			archived = append(archived, parseCertificates(text)...)
		}
	}
	return archived
}

// has reports whether the operator's directory has a file.
func (w workdir) has(name string) bool {
	_, err := os.Stat(w.Path(name))
	return err == nil
}

// ownClusterID returns the id of the directory's cluster, or "".
func (w workdir) ownClusterID() string {
	id, _ := os.ReadFile(w.Path(clusterIDFile)) // a new directory has none
	return strings.TrimSpace(string(id))
}

// absolute returns the absolute path of a file of the directory.
func (w workdir) absolute(name string) string {
	// Abs fails only if the working directory is unknown. The file could then not be read by its relative path either.
	path, _ := filepath.Abs(w.Path(name))
	return path
}

// keepOld copies a file of the directory into oldFiles, if the file exists. The copy's name has a checksum, so earlier
// copies are not overwritten.
func (w workdir) keepOld(name string) error {
	content, err := os.ReadFile(w.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.MkdirAll(w.Path(oldFiles), 0o700)
	}
	if err != nil {
		return fmt.Errorf("keeping the old %s: %w", name, err)
	}
	sum := sha256.Sum256(content)
	return w.Put(filepath.Join(oldFiles, fmt.Sprintf("%s.%x", name, sum[:4])), content)
}

// archiveCertificates moves the files of a removed node into oldFiles, so that no later run mistakes that node for a member.
func (w workdir) archiveCertificates(id string) error {
	// Skip an id that no node can have. For the id "ca", for example, the file names would be those of the cluster's CA.
	if CheckIDs([]*Host{{ID: id}}) != nil {
		return nil
	}
	for _, name := range CertificateFiles(id) {
		if err := w.keepOld(name); err != nil {
			return err
		}
		if err := os.Remove(w.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (w workdir) save(name, line string) error { return w.Put(name, []byte(line+"\n")) }

// validUntil returns when the first of a node's certificates in the directory expires, or the zero time if there is none.
func (w workdir) validUntil(id string) (end time.Time) {
	for name := range KeyOf {
		certs, err := secretfile.ReadCertificates(w.Path(CertificateFiles(id)[name]))
		if err == nil && (end.IsZero() || certs[0].NotAfter.Before(end)) {
			end = certs[0].NotAfter
		}
	}
	return end
}
