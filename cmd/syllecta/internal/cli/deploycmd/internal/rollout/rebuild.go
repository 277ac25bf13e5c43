package rollout

import (
	"context"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
)

// Only the directory that has made the CA has its key. This file lets every other directory rebuild a lost cluster, too.

// NoCAKeyError says that the directory cannot sign, because it lacks the key of its CA.
type NoCAKeyError struct{ Advice string }

func (e NoCAKeyError) Error() string { return e.Advice }

func isNoCAKey(err error) bool { return errors.As(err, new(NoCAKeyError)) }

// needsNewCA reports whether the run rebuilds a cluster, and needs a certificate that the directory cannot sign.
func (r *Rollout) needsNewCA() bool {
	rebuilds := r.applies && r.Bootstrap && len(r.members()) == 0 && len(r.Dir.CAs()) > 0
	if !rebuilds || !isNoCAKey(r.Dir.CanSign()) {
		return false
	}
	return slices.ContainsFunc(r.Hosts, func(h *Host) bool {
		_, err := r.Dir.Bundle(r.orderFor(h)) // changes nothing, because the directory cannot sign
		return isNoCAKey(err)
	})
}

// replaceCA gives the directory a new CA, and each node new certificates in that directory. The other secrets stay.
//
// It takes the steps of a rotation. So the certificates keep their names, and the directory is usable after each step.
func (r *Rollout) replaceCA() error {
	for _, name := range []string{machine.CA, CAKeyFile} {
		if err := r.keepOld(name); err != nil {
			return err
		}
	}
	next, err := r.Dir.NextCA(true)
	if err != nil {
		return err
	}
	both := keysIn(machine.CA, r.secrets[machine.CA]).with(keysIn(machine.CA, next)...)
	if err := r.Dir.Put(machine.CA, both.text()); err != nil {
		return err
	}
	if err := r.Dir.SignWithNextCA(); err != nil {
		return err
	}
	if err := r.signAllAgain(); err != nil {
		return err
	}
	if err := r.Dir.Put(machine.CA, next); err != nil {
		return err
	}
	if err := r.Dir.ForgetNextCA(); err != nil {
		return err
	}

	r.madeCA = true
	r.Term.Note("the cluster has a new CA, because the key of the old one is not here; every client needs the new " +
		r.Dir.Path(machine.CA) + "; the old CA is in " + r.Dir.Path(oldFiles))
	return nil
}

// signAllAgain renews the certificates of the run's nodes, and archives those of all other nodes.
func (r *Rollout) signAllAgain() error {
	for _, h := range r.Hosts {
		order := r.orderFor(h)
		order.Renew = true
		if _, err := r.Dir.Bundle(order); err != nil {
			return err
		}
	}
	for _, id := range r.Dir.Others(nil) {
		if slices.ContainsFunc(r.Hosts, func(h *Host) bool { return h.ID == id }) {
			continue
		}
		if err := r.archiveCertificates(id); err != nil {
			return err
		}
	}
	return nil
}

// isRetired reports whether a machine without data has CAs that this directory has replaced. A rebuild may then replace them on
// the machine, too. The answer comes from the archive, so that an interrupted rebuild can go on.
func (r *Rollout) isRetired(h *Host, its []*x509.Certificate) bool {
	if !r.applies || !r.Bootstrap || h.ClusterID != "" {
		return false
	}
	var archived []*x509.Certificate
	entries, _ := os.ReadDir(r.Dir.Path(oldFiles)) // most directories have no archive
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), machine.CA+".") {
			text, _ := readLocal(r.Dir.Path(oldFiles + "/" + entry.Name()))
			archived = append(archived, parseCertificates(text)...)
		}
	}
	return shareCA(its, archived) && !shareCA(its, r.Dir.CAs())
}

// dropRetiredCertificates deletes the machine's certificates of a retired CA. Otherwise `syllecta install` would take them for
// the operator's own, and keep them.
func (r *Rollout) dropRetiredCertificates(ctx context.Context, c *change) error {
	h := c.host
	if !r.Bootstrap {
		return nil
	}
	text, err := h.file(ctx, pathOf(c.want, machine.CA))
	if err != nil {
		return err
	}
	cas := parseCertificates(textOf(text))
	if !r.isRetired(h, cas) {
		return nil
	}

	for name, key := range KeyOf {
		text, err := h.file(ctx, pathOf(c.want, name))
		if err != nil {
			return err
		}
		if certs := parseCertificates(textOf(text)); len(certs) > 0 && service.SignedBy(certs[0], cas) {
			c.files[pathOf(c.want, name)] = nil
			c.files[pathOf(c.want, key)] = nil
		}
	}
	return nil
}
