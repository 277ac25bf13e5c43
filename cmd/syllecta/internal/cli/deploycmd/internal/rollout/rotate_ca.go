package rollout

import (
	"context"
	"fmt"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
)

// addCA makes the nodes trust the next CA. The present CA continues to sign, because the clients know only that one.
func (r rotator) addCA(ctx context.Context) error {
	next, err := r.dir.NextCA(true)
	if err != nil {
		return err
	}
	all := keysIn(machine.CA, r.plan.secrets[machine.CA]).with(keysIn(machine.CA, next)...)
	// A node keeps its own CAs, too, because its present certificates need them.
	keysFor := func(present keyList) keyList { return all.with(present...) }
	if err := r.distribute(ctx, machine.CA, "trusts the new CA", keysFor); err != nil {
		return err
	}
	return r.dir.Put(machine.CA, all.text())
}

// renewFromNextCA makes the next CA the directory's signer, and gives the nodes its certificates.
func (r rotator) renewFromNextCA(ctx context.Context) error {
	if err := r.dir.keepOld(CAKeyFile); err != nil {
		return err
	}
	if err := r.dir.SignWithNextCA(); err != nil {
		return err
	}
	r.plan.Renew = true
	if err := r.renewOffline(ctx); err != nil {
		return err
	}
	return r.installer().updateSoftwareOfAll(ctx)
}

// renewOffline installs new certificates without asking any node's API, and starts the nodes that are stopped. It
// waits for their health only afterwards, because a node may need the others to become healthy.
func (r rotator) renewOffline(ctx context.Context) error {
	err := each(r.plan.offline, func(h *Host) error {
		if _, err := r.installer().installBundle(ctx, h); err != nil {
			return advise("%w; if the data of %s is damaged, run: %s", err, h.ID, command{replace: []string{h.ID}})
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, h := range r.plan.offline {
		if err := r.net.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
	}
	return nil
}

// dropOldCAs ends a rotation in which all nodes have certificates of the next CA.
func (r rotator) dropOldCAs(ctx context.Context) error {
	next, err := r.dir.NextCA(false)
	if err != nil {
		return err
	}
	for _, h := range r.plan.Hosts {
		for name := range KeyOf {
			certs := h.certificates(name)
			if len(certs) > 0 && h.signedByItsCA(certs[0]) && !service.SignedBy(certs[0], parseCertificates(next)) {
				return fmt.Errorf("%s kept its certificate from the old CA, because it is dated later than the new one; "+
					"check this machine's clock", h.ID)
			}
		}
	}
	if err := r.dropOld(ctx, machine.CA, keysIn(machine.CA, next)[0]); err != nil {
		return err
	}
	return r.dir.ForgetNextCA()
}
