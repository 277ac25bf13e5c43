package rollout

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

// renewWithin is how long before its expiry a certificate is renewed. That is well before the nodes begin to warn, which
// they do 14 days before the expiry.
const renewWithin = 90 * 24 * time.Hour

// installPackage installs the Syllecta package that the operator has supplied, unless the machine already has that version.
// The installation restarts a running node.
func (r *Rollout) installPackage(ctx context.Context, h *Host) error {
	if !h.outdated {
		return nil
	}
	var installed struct{ Version string }
	if err := h.run(ctx, fmt.Sprintf(installPackage, len(r.Package)), r.Package, &installed); err != nil {
		return err
	}
	h.outdated = false
	h.edited = true
	r.changed = true
	r.done("%s has the package %s", h.ID, installed.Version)
	return nil
}

// installBundle gives a node the files that it lacks and its current certificates, and returns when the node has opened its ports.
func (r *Rollout) installBundle(ctx context.Context, h *Host) (changed bool, err error) {
	bundle, err := r.Dir.Bundle(r.orderFor(h))
	if err != nil {
		return false, err
	}

	script := installBundle
	if h.outdated { // the installed release may lack `syllecta install`
		script = fmt.Sprintf(receivePackage+useUnpacked+installBundle, len(r.Package))
		bundle = slices.Concat(r.Package, bundle)
	}
	var node machine.Installed
	if err := h.run(ctx, script, bundle, &node); err != nil {
		return false, err
	}

	switch {
	case node.Changed && h.Serving:
		r.done("%s has its current certificates", h.ID)
	case node.Changed:
		r.done("%s has started", h.ID)
	}
	r.changed = r.changed || node.Changed
	if u, err := url.Parse(node.URL); err == nil { // the node's settings may have changed its address
		h.At.HTTP = machine.HTTPAddress(u)
	}

	if !node.Changed && !h.edited {
		return false, nil
	}
	if err := h.read(ctx); err != nil {
		return false, err
	}
	return node.Changed, r.connect(ctx)
}

// orderFor returns the Order from which a machine's bundle is built. A bundle holds the certificates, secrets and settings
// of one node.
func (r *Rollout) orderFor(h *Host) Order {
	o := Order{Host: h, Hosts: r.Hosts, Founders: r.founders, Followers: r.Followers, Renew: r.Renew}
	o.PublicURL = h.settings.Get("public_url")
	if r.file != nil && (r.applies || !h.SetUp) {
		o.Settings = r.file.SettingsOf(r.nodeOf(h))
		o.PublicURL = o.Settings.Get("public_url")
	}
	if r.applies {
		o.OnlyFile = true
		o.RenewUntil = time.Now().Add(renewWithin)
	}
	if h.hasOwnHTTPCertificate() {
		o.OwnHTTP = machine.Bundle{machine.HTTPCert: h.own[machine.HTTPCert], machine.HTTPKey: h.own[machine.HTTPKey]}
	}
	return o
}
