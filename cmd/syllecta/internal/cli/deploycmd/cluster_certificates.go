package deploycmd

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// keyPair describes one of a node's two certificates, and its key, in the cluster's directory (--dir).
type keyPair struct {
	certFile, keyFile string
	needed            []string // the names that the certificate must have, so that the node can be reached
	wished            []string // further names, added only if the directory has the CA's private key
}

// certificatesFor returns a node's certificates and keys. It first signs new ones where that is needed.
func (d *clusterDir) certificatesFor(o rollout.Order) (machine.Bundle, error) {
	b := machine.Bundle{}
	files := rollout.CertificateFiles(o.Host.ID)
	for _, name := range []string{machine.NodeCert, machine.HTTPCert} {
		key := rollout.KeyOf[name]
		pair := keyPair{certFile: files[name], keyFile: files[key]}
		if name == machine.HTTPCert {
			pair.needed, pair.wished = namesFor(o)
		}
		err := d.signIfDue(o, name, pair)
		// The operator may have given the node an HTTP certificate from another CA. The node keeps that certificate anyway, so
		// an error in signing a new one does not matter.
		if err != nil && name == machine.HTTPCert && o.OwnHTTP != nil {
			maps.Copy(b, o.OwnHTTP)
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, part := range []string{name, key} {
			if b[part], err = secretfile.ReadPublic(d.Path(files[part])); err != nil {
				return nil, fmt.Errorf("the bundle of %s: %w", o.Host.ID, err)
			}
		}
	}
	return b, nil
}

// namesFor returns the names of a node's HTTP certificate.
func namesFor(o rollout.Order) (needed, wished []string) {
	needed = append([]string{o.Host.Address}, o.Host.Names...)
	if advertised := rollout.HostOf(o.Settings["http_advertise"]); advertised != "" {
		needed = append(needed, advertised)
	}
	if public := rollout.HostOf(o.PublicURL); public != "" {
		wished = []string{public}
	}
	return needed, wished
}

// signIfDue signs a new certificate if the present one is unusable, or if o.Renew asks for a renewal. It also replaces a
// usable certificate that expires soon or lacks a name of pair.wished, but only if the directory has the CA's private key.
func (d *clusterDir) signIfDue(o rollout.Order, name string, pair keyPair) error {
	present, err := cluster.ReadKeyPair(d.Path(pair.certFile), d.Path(pair.keyFile))
	usable := err == nil && service.SignedBy(present.Leaf, d.CAs()) && hasNames(present.Leaf, pair.needed)
	renews := o.Renew && !d.issued[pair.certFile]
	ca, cannotSign := d.signer()

	due := !usable || renews
	if !due && cannotSign == nil {
		expires := present.Leaf.NotAfter
		// A new certificate cannot outlast its CA. So a renewal helps only if the present one expires before the CA does.
		endsSoon := expires.Before(o.RenewUntil) && expires.Before(ca.cert.NotAfter)
		due = endsSoon || !hasNames(present.Leaf, pair.wished)
	}
	if !due {
		if time.Now().After(present.Leaf.NotAfter) {
			return fmt.Errorf("%s has expired; add --renew", d.Path(pair.certFile))
		}
		return nil
	}

	old := d.certificate(pair.certFile)
	if err := d.checkReplaceable(pair, old); err != nil {
		return err
	}
	if cannotSign != nil {
		return fmt.Errorf("%s needs a new certificate: %w", o.Host.ID, cannotSign)
	}
	return d.sign(ca, o.Host.ID, name, pair, old)
}

// checkReplaceable returns an error if the files of a pair must not be overwritten. Existing files may be overwritten only
// if the cluster's CA has signed their certificate. The parameter `old` is that certificate, or nil if it is missing or
// damaged.
func (d *clusterDir) checkReplaceable(pair keyPair, old *x509.Certificate) error {
	for _, file := range []string{pair.certFile, pair.keyFile} {
		if _, err := os.Lstat(d.Path(file)); err != nil {
			continue
		}
		if old == nil || !service.SignedBy(old, d.CAs()) {
			return fmt.Errorf("%s is damaged or was issued by another CA; "+
				"move it out of the directory (a certificate from another CA that is installed on a node is kept)",
				d.Path(file))
		}
	}
	return nil
}

func hasNames(cert *x509.Certificate, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return cert.VerifyHostname(name) != nil })
}

// sign writes a new certificate and its key. The new certificate keeps the names of the certificate `old`, unless `old` is
// nil.
func (d *clusterDir) sign(ca *issuer, id, name string, pair keyPair, old *x509.Certificate) (err error) {
	names := slices.Concat(pair.needed, pair.wished)
	if old == nil {
		names = withLocal(names)
	} else {
		names = append(names, machine.NamesOf(old)...)
	}
	slices.Sort(names)

	valid := validity{time.Now(), defaultCertDays}
	var made issued
	if name == machine.NodeCert {
		made, err = ca.node(d.clusterName, id, valid)
	} else {
		made, err = ca.http(id, slices.Compact(names), valid)
	}
	if err != nil {
		return err
	}

	if d.issued == nil {
		d.issued = map[string]bool{}
	}
	d.issued[pair.certFile] = true
	return errors.Join(d.Put(pair.certFile, made.cert), d.Put(pair.keyFile, made.key))
}

func (d *clusterDir) CanSign() error {
	_, err := d.signer()
	return err
}

// signer returns the CA in ca.pem whose private key is in ca.key. During a rotation, that CA need not be the first in the
// file.
func (d *clusterDir) signer() (*issuer, error) {
	key, err := cluster.ReadSecretFile(d.Path(caKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, noCAKey("only %s can sign certificates, and no node has that file; "+
			"get it from your team's secret store or from the person who created the CA", d.Path(caKeyFile))
	}
	if err != nil {
		return nil, err
	}

	expired := false
	for _, ca := range d.CAs() {
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw}), key)
		private, isOurs := pair.PrivateKey.(*ecdsa.PrivateKey)
		switch {
		case err != nil || !isOurs || !ca.IsCA:
		case time.Now().After(ca.NotAfter):
			expired = true // the file may have a renewed certificate of the same CA, too
		default:
			return &issuer{cert: ca, key: private}, nil
		}
	}
	if expired {
		return nil, noCAKey("the CA in %s has expired", d.Path(caCertFile))
	}
	return nil, noCAKey("%s is not the key of a CA in %s; after a rotation, get the new key from your team's secret store",
		d.Path(caKeyFile), d.Path(caCertFile))
}

func noCAKey(format string, args ...any) error {
	return cli.Fail(cli.ExitConflict, rollout.NoCAKeyError{Advice: fmt.Sprintf(format, args...)})
}

func (d *clusterDir) NextCA(create bool) ([]byte, error) {
	cert, _, err := d.readNextCA()
	if !errors.Is(err, fs.ErrNotExist) {
		return cert, err
	}
	if !create {
		return nil, cli.UsageErrorf("no CA rotation has been started in %s; first run: syllecta cluster rotate ca", d.dir)
	}
	_, made, err := newIssuer(d.clusterName, time.Now())
	if err != nil {
		return nil, err
	}
	return made.cert, d.Put(rollout.NextCAFile, slices.Concat(made.cert, made.key))
}

func (d *clusterDir) readNextCA() (cert, key []byte, err error) {
	text, err := cluster.ReadSecretFile(d.Path(rollout.NextCAFile))
	if err != nil {
		return nil, nil, err
	}
	if _, err := tls.X509KeyPair(text, text); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", d.Path(rollout.NextCAFile), err)
	}
	block, key := pem.Decode(text)
	return pem.EncodeToMemory(block), key, nil
}

func (d *clusterDir) SignWithNextCA() error {
	_, key, err := d.readNextCA()
	if err != nil {
		return err
	}
	return d.Put(caKeyFile, key)
}

func (d *clusterDir) ForgetNextCA() error { return os.Remove(d.Path(rollout.NextCAFile)) }
