package rollout

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

// This file decides what `cluster up` does about certificates that the directory cannot sign, or that no longer work.

const certificatesRunbook = "syllecta manual emergencies/certificates-expired.md"

// CAName returns the subject name of the CA that Syllecta creates for a cluster. Other CAs belong to the operator.
func CAName(clusterName string) string { return clusterName + " CA" }

// hasExpired reports whether a member has an expired certificate. It ignores an HTTP certificate of another CA, which
// no run renews.
func (s *survey) hasExpired(h *Host) bool {
	return h.ClusterID != "" && (s.isExpired(h, machine.NodeCert) || s.hasExpiredHTTP(h))
}

// hasExpiredHTTP reports whether a machine's HTTP certificate is from the cluster's CA, and has expired.
func (s *survey) hasExpiredHTTP(h *Host) bool {
	return s.isExpired(h, machine.HTTPCert) && !h.hasOwnHTTPCertificate()
}

func (s *survey) isExpired(h *Host, name string) bool {
	certs := h.certificates(name)
	return len(certs) > 0 && s.now.After(certs[0].NotAfter)
}

// missedRotation reports whether a member rejects the certificate of another member, because it does not trust that
// member's CA.
func (s *survey) missedRotation(h *Host) bool {
	if h.ClusterID == "" || len(h.certificates(machine.CA)) == 0 {
		return false
	}
	return slices.ContainsFunc(s.members(), func(peer *Host) bool {
		certs := peer.certificates(machine.NodeCert)
		return len(certs) > 0 && peer.signedByItsCA(certs[0]) && !h.signedByItsCA(certs[0])
	})
}

// usesOperatorsCA reports whether a member has its node certificate from a CA that Syllecta did not create. An HTTP
// certificate counts, too, if the nodes trust its CA, because a rotation would replace it.
func (s *survey) usesOperatorsCA() bool {
	return slices.ContainsFunc(s.members(), func(h *Host) bool {
		certs := h.certificates(machine.NodeCert)
		if len(certs) == 0 {
			return false
		}
		clusterName, _, _ := cluster.ParseNodeURI(certs[0]) // no node starts with an invalid URI
		isOurs := func(cert *x509.Certificate) bool {
			return len(cert.Issuer.Names) == 1 && cert.Issuer.CommonName == CAName(clusterName)
		}
		http := h.certificates(machine.HTTPCert)
		wouldLoseHTTP := len(http) > 0 && h.signedByItsCA(http[0]) && !isOurs(http[0])
		return !isOurs(certs[0]) || !h.signedByItsCA(certs[0]) || wouldLoseHTTP
	})
}

// withWayOut adds to a [NoCAKeyError] how to continue without the CA. It returns other errors unchanged.
func (s *survey) withWayOut(err error) error {
	switch {
	case !isNoCAKey(err) || len(s.members()) == 0:
		return err
	case s.usesOperatorsCA():
		return fmt.Errorf("%w; the nodes use your own CA, so sign their certificates with it, as described in: %s", err, certificatesRunbook)
	case s.file == nil:
		return fmt.Errorf("%w; to continue without it, list the nodes in %s, and create a new CA, which every client will need, with: %s",
			err, s.FilePath, rotateCACommand)
	}
	return advise("%w; to continue without it, create a new CA, which every client will need, with: %s", err, rotateCACommand)
}

// checkRenewable rejects --renew if neither the directory nor the machines have a CA, because the run would create a cluster
// instead. It looks at the secrets, which include the members' CA even in a dry run from a fresh checkout.
func (p *plan) checkRenewable() error {
	if p.Renew && len(p.secrets[machine.CA]) == 0 {
		return cli.UsageErrorf("--renew: %s has no CA, and neither do the machines; "+
			"specify the cluster's machines, or its directory with --dir",
			p.dir.path(""))
	}
	return nil
}

// checkCertificates rejects a run in which a member could not become healthy with the certificates that it can get.
func (p *plan) checkCertificates() error {
	if missed := p.where(p.missedRotation); len(missed) > 0 && !p.usesOperatorsCA() {
		return cli.Fail(cli.ExitConflict, advise("the CA was rotated without %s; first run: %s", namesOf(missed), rotateCACommand))
	}

	// Somebody may have put renewed certificates into the directory. The run can install those without the CA's key.
	expired := p.where(func(h *Host) bool { return p.hasExpired(h) && !p.now.Before(p.dir.validUntil[h.ID]) })
	if len(expired) == 0 {
		return nil
	}
	if err := p.dir.cannotSign; err != nil {
		return p.withWayOut(fmt.Errorf("the certificates of %s have expired: %w", namesOf(expired), err))
	}
	if !p.applies && !p.Renew {
		renew := phrase{command{renew: true, namesMachines: true}, "--renew"}
		return advise("a certificate of %s has expired; add %s", namesOf(expired), renew)
	}
	return nil
}

func namesOf(hosts []*Host) string {
	var ids []string
	for _, h := range hosts {
		ids = append(ids, h.ID)
	}
	return strings.Join(ids, ", ")
}

// checkCanSign rejects a run that needs certificates which the directory cannot sign.
func (p *plan) checkCanSign() error {
	getsCA := p.makesCA || len(p.dir.cas) == 0
	lacksCertificate := func(h *Host) bool { return !p.dir.has(CertificateFiles(h.ID)[machine.NodeCert]) && h.ClusterID == "" }
	signs := p.Renew || len(p.lost) > 0 || slices.ContainsFunc(p.Hosts, lacksCertificate)
	if signs && !getsCA {
		return p.withWayOut(p.dir.cannotSign)
	}
	return nil
}
