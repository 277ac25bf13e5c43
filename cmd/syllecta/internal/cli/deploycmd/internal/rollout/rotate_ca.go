package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
)

func (r *Rollout) trustsSeveralCAs() bool {
	return slices.ContainsFunc(r.Hosts, func(h *Host) bool { return len(h.keys(machine.CA)) > 1 })
}

// checkOtherRotation handles a rotation of the CA that was begun in another directory. This directory cannot finish that
// rotation. It may begin another one, because the first directory may be lost.
func (r *Rollout) checkOtherRotation(finish bool) error {
	if r.has(NextCAFile) || !r.trustsSeveralCAs() {
		return nil
	}
	if finish {
		return cli.Fail(cli.ExitConflict, errors.New(r.describeOtherRotation()))
	}
	r.Term.Note("the nodes trust several CAs, so a colleague may have begun a rotation; this command adds a further CA, which no " +
		"client has yet, so give " + r.Dir.Path(machine.CA) + " to every client again before --finish")
	return nil
}

func (r *Rollout) describeOtherRotation() string {
	return fmt.Sprintf("a rotation of the CA is under way, but %s is missing; let whoever began the rotation finish it, "+
		"or get that file from them", r.Dir.Path(NextCAFile))
}

// addCA makes the nodes trust the next CA. The present CA continues to sign, because the clients know only that one.
func (r *Rollout) addCA(ctx context.Context) error {
	next, err := r.Dir.NextCA(true)
	if err != nil {
		return err
	}
	all := keysIn(machine.CA, r.secrets[machine.CA]).with(keysIn(machine.CA, next)...)
	if err := r.distribute(ctx, machine.CA, "trusts the new CA", func(keyList) keyList { return all }); err != nil {
		return err
	}
	return r.Dir.Put(machine.CA, all.text())
}

// finishCA gives the nodes certificates of the next CA, and then drops the other CAs.
func (r *Rollout) finishCA(ctx context.Context) error {
	text, err := r.Dir.NextCA(false)
	if err != nil {
		return err
	}
	next := keysIn(machine.CA, text)[0]
	if at := slices.IndexFunc(r.Hosts, func(h *Host) bool { return !h.keys(machine.CA).has(next) }); at >= 0 {
		return cli.Fail(cli.ExitConflict, fmt.Errorf("%s does not trust the new CA yet; first run: syllecta cluster rotate ca",
			r.Hosts[at].ID))
	}

	if err := r.keepOld(CAKeyFile); err != nil {
		return err
	}
	if err := r.Dir.SignWithNextCA(); err != nil {
		return err
	}
	r.Renew = true
	if err := r.updateSoftwareOfAll(ctx); err != nil {
		return err
	}

	for _, h := range r.Hosts {
		for name := range KeyOf {
			certs := h.certificates(name)
			if len(certs) > 0 && h.signedByItsCA(certs[0]) && !service.SignedBy(certs[0], parseCertificates(text)) {
				return fmt.Errorf("%s has kept a certificate of the old CA that is dated later than the new one; check this machine's clock", h.ID)
			}
		}
	}
	if err := r.dropOld(ctx, machine.CA, next); err != nil {
		return err
	}
	return r.Dir.ForgetNextCA()
}
