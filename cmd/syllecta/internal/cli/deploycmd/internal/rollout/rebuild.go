package rollout

import (
	"crypto/x509"
	"errors"
	"slices"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
)

// Only the directory that has made the CA has its key. This file lets every other directory rebuild a lost cluster, too.

// NoCAKeyError says that the directory cannot sign, because it lacks the key of a valid CA.
type NoCAKeyError struct{ Advice string }

func (e NoCAKeyError) Error() string { return e.Advice }

func isNoCAKey(err error) bool { return errors.As(err, new(NoCAKeyError)) }

// rebuilds reports whether the run creates a new cluster in place of the directory's lost one.
func (s *survey) rebuilds() bool {
	return s.applies && s.Bootstrap && len(s.members()) == 0 && len(s.dir.cas) > 0
}

// replaceCA gives the directory a new CA, and each node new certificates in that directory. The other secrets stay.
//
// It takes the steps of a rotation. So the certificates keep their names, and the directory is usable after each step.
func (r converger) replaceCA() error {
	for _, name := range []string{machine.CA, CAKeyFile} {
		if err := r.dir.keepOld(name); err != nil {
			return err
		}
	}
	next, err := r.dir.NextCA(true)
	if err != nil {
		return err
	}
	both := keysIn(machine.CA, r.plan.secrets[machine.CA]).with(keysIn(machine.CA, next)...)
	if err := r.dir.Put(machine.CA, both.text()); err != nil {
		return err
	}
	if err := r.dir.SignWithNextCA(); err != nil {
		return err
	}
	if err := r.signAllAgain(); err != nil {
		return err
	}
	if err := r.dir.Put(machine.CA, next); err != nil {
		return err
	}
	if err := r.dir.ForgetNextCA(); err != nil {
		return err
	}

	r.out.Note("the cluster has a new CA, because the old CA's key is not available; every client needs the new " +
		r.dir.Path(machine.CA) + "; the old CA is in " + r.dir.Path(oldFiles))
	return nil
}

// signAllAgain renews the certificates of the run's nodes, and archives those of all other nodes.
func (r converger) signAllAgain() error {
	for _, h := range r.plan.Hosts {
		order := r.plan.orderFor(h)
		order.Renew = true
		if _, err := r.dir.Bundle(order); err != nil {
			return err
		}
	}
	for _, id := range r.dir.Others(nil) {
		if slices.ContainsFunc(r.plan.Hosts, func(h *Host) bool { return h.ID == id }) {
			continue
		}
		if err := r.dir.archiveCertificates(id); err != nil {
			return err
		}
	}
	return nil
}

// isRetired reports whether a machine without data has CAs that this directory has replaced. A rebuild may then replace them on
// the machine, too. The answer comes from the archive, so that an interrupted rebuild can go on.
func (s *survey) isRetired(h *Host, its []*x509.Certificate) bool {
	if !s.applies || !s.Bootstrap || h.ClusterID != "" {
		return false
	}
	return shareCA(its, s.dir.archivedCAs) && !shareCA(its, s.dir.cas)
}

// dropRetiredCertificates deletes the machine's certificates of a retired CA. Otherwise `syllecta install` would take them for
// the operator's own, and keep them.
func (p *plan) dropRetiredCertificates(c *change) error {
	h := c.host
	if !p.Bootstrap {
		return nil
	}
	text, err := h.fetchedText(pathOf(c.want, machine.CA))
	if err != nil {
		return err
	}
	cas := parseCertificates(text)
	if !p.isRetired(h, cas) {
		return nil
	}

	for name, key := range KeyOf {
		text, err := h.fetchedText(pathOf(c.want, name))
		if err != nil {
			return err
		}
		if certs := parseCertificates(text); len(certs) > 0 && service.SignedBy(certs[0], cas) {
			c.files[pathOf(c.want, name)] = nil
			c.files[pathOf(c.want, key)] = nil
		}
	}
	return nil
}
