package rollout

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Secrets maps the name of each secret that [Rollout.Rotate] can replace to its file.
var Secrets = map[string]string{"ca": machine.CA, "gossip-key": machine.GossipKey, "kek": machine.KEK, "admin-token": machine.AdminToken}

// Rotate replaces a secret on all members, without a restart. If the parameter `finish` is set, it instead completes an earlier
// rotation by dropping the old CAs or key-encryption keys.
//
// After each of its steps, every node can read what any other node writes. So a rotation may stop at any point, and the next
// rotation starts from the keys that the nodes have.
func (r *Rollout) Rotate(ctx context.Context, secret string, finish bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer r.close(cancel)
	if err := r.loadFile(); err != nil {
		return err
	}
	name := Secrets[secret]
	if err := r.prepareRotation(ctx, name, finish); err != nil {
		err = r.blameStaleFile(ctx, err)
		return fmt.Errorf("nothing was changed: %w", cmp.Or(context.Cause(ctx), err))
	}

	var rotate func(context.Context) error
	var next string
	switch {
	case name == machine.CA && finish:
		rotate = r.finishCA
		next = "The nodes trust only the new CA. Give " + r.Dir.Path(name) +
			" to the clients again, so that they drop the old one, too."
	case name == machine.CA:
		rotate = r.addCA
		next = "The nodes trust both CAs. Give " + r.Dir.Path(name) +
			" to every client, and then run: syllecta cluster rotate ca --finish"
	case name == machine.KEK && finish:
		rotate = r.finishKEK
		next = "The nodes have only the current key. Earlier backups need the keys in " + r.Dir.Path(retiredKEKs) + "."
	case name == machine.KEK:
		rotate = r.rotateKEK
		next = "Update your safe copy of " + r.Dir.Path(name) + ". It keeps the old keys, because earlier backups need them."
	case name == machine.GossipKey:
		rotate = r.rotateGossipKey
		next = "The nodes have only the new gossip key."
	default:
		rotate = r.rotateAdminToken
		next = "The nodes accept only the new admin token, which is in " + r.Dir.Path(name) + "."
	}

	if err := r.takeSteps(ctx, rotate, r.awaitAll); err != nil {
		return err
	}
	if len(r.absent) > 0 {
		return r.reportAbsent()
	}
	out := struct {
		Secret string `json:"secret"`
		File   string `json:"file"`
	}{secret, r.absolute(name)}
	return r.Term.Print(out, func() error { return r.Term.Say("%s", next) })
}

// prepareRotation makes sure that this command can reach every member, because a member that has missed a rotation could not
// reconnect to the cluster. Only the admin token, which the nodes do not use among themselves, can do without some members.
func (r *Rollout) prepareRotation(ctx context.Context, name string, finish bool) error {
	r.rotates = name
	if err := r.inspect(ctx); err != nil {
		return err
	}
	r.done("checked %s", cli.Count(len(r.Hosts), "machine"))
	if err := r.reachEach(r.Hosts, func(h *Host) error { return h.checkHas(name) }); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	if err := each(r.Hosts, func(h *Host) error { return h.checkCanRotate(name) }); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	if name == machine.CA {
		if err := r.checkOtherRotation(finish); err != nil {
			return err
		}
	}

	if err := r.refill(ctx); err != nil {
		return err
	}
	if err := r.lookAtCluster(ctx); err != nil {
		return err
	}
	if r.view == nil {
		return cli.Fail(cli.ExitUnreachable, errors.New("no member responds; first run: syllecta cluster up"))
	}
	for _, n := range r.view.Nodes {
		if _, named := r.file.Node(n.ID); !named {
			return cli.Fail(cli.ExitConflict, fmt.Errorf("the member %s is not in %s; add it there, or remove it", n.ID, r.FilePath))
		}
	}
	return r.Dir.Prepare(nil, r.file.Shared.Get("cluster_name"))
}

// checkHas returns an error unless this host has a secret, and its node can take a new one. The parameter `name` is the
// secret's file.
func (h *Host) checkHas(name string) error {
	switch {
	case !h.wasServing && name != machine.AdminToken:
		return fmt.Errorf("%s does not serve; first run: syllecta cluster up", h.ID)
	case len(h.keys(name)) == 0:
		return fmt.Errorf("%s has no %s", h.ID, name)
	}
	return nil
}

// checkCanRotate returns an error if this command cannot rotate a secret that the host has.
func (h *Host) checkCanRotate(name string) error {
	switch {
	case name == machine.CA && h.needsIntermediate():
		return fmt.Errorf("%s has a certificate of an intermediate CA, which this command would not replace; change that CA by hand",
			h.ID)
	case name == machine.AdminToken && h.FeatureLevel == 0:
		return fmt.Errorf("%s has 0.7.0, which cannot reload its token; upgrade first", h.ID)
	}
	return nil
}

// needsIntermediate reports whether a certificate of the node chains to the cluster's CA only through an intermediate CA.
func (h *Host) needsIntermediate() bool {
	for name := range KeyOf {
		chain := h.certificates(name)
		if len(chain) > 1 && !h.signedByItsCA(chain[0]) && h.signedByItsCA(chain[len(chain)-1]) {
			return true
		}
	}
	return false
}

func (r *Rollout) awaitAll(ctx context.Context) error {
	if r.rotates == machine.AdminToken { // the cluster may lack its majority, and the nodes then cannot become healthy
		return each(r.where(func(h *Host) bool { return h.wasServing }), func(h *Host) error { return r.awaitToken(ctx, h) })
	}
	return each(r.Hosts, func(h *Host) error { return r.awaitHealthy(ctx, h, 0) })
}

// distribute rewrites a secret's file on each node, and gives the nodes time to load it. The parameter `name` selects the
// file. keysFor gets the keys that are in the file, and returns the keys to write. The text `outcome` describes the step to
// the operator.
func (r *Rollout) distribute(ctx context.Context, name, outcome string, keysFor func(present keyList) keyList) error {
	rewrite := func(h *Host) error { return r.rewriteSecret(ctx, h, name, outcome, keysFor) }
	for _, h := range r.Hosts {
		if err := r.reachEach([]*Host{h}, rewrite); err != nil {
			return err
		}
	}

	// A node reloads the file at once when it gets the signal, and within a second even without the signal. This command
	// cannot ask whether a node has reloaded, because a node reports only the key with which it encrypts. So it just waits.
	if !ctxtime.Sleep(ctx, steadyFor) {
		return ctx.Err()
	}
	return r.connect(ctx)
}

// rewriteSecret does the work of distribute on one machine.
func (r *Rollout) rewriteSecret(ctx context.Context, h *Host, name, outcome string, keysFor func(keyList) keyList) error {
	if err := h.read(ctx); err != nil {
		return err
	}
	keys := keysFor(h.keys(name))
	if keys.equal(h.keys(name)) {
		return nil
	}

	path := pathOf(h.settings, name)
	steps := []step{writeStep(path, keys.text())}
	if h.wasServing {
		steps = append(steps, reloadStep)
	}
	// The reload fails if the node could not start with the new file. In that case, restore the old file.
	if err := h.take(ctx, steps...); err != nil {
		return errors.Join(err, h.take(ctx, writeStep(path, h.files[path])))
	}
	h.own[name] = keys.text()
	r.done("%s %s", h.ID, outcome)
	return nil
}

// switchTo changes the keys of a secret in two steps. First it makes all nodes accept the given keys. Then it makes all
// nodes use keys[0]. Any key that some node was using before is accepted by all nodes afterwards, too.
func (r *Rollout) switchTo(ctx context.Context, name string, keys keyList) error {
	all := keys
	for _, h := range r.Hosts {
		all = all.with(h.keys(name)[0])
	}

	// The function `kept` selects which of the keys in a node's file stay there. Of the gossip keys, only the first one
	// stays, which is the one that the node uses. All key-encryption keys stay, even one that somebody has added during this
	// run.
	kept := func(present keyList) keyList {
		if name == machine.KEK {
			return present
		}
		return present[:min(1, len(present))]
	}
	newKeysLast := func(present keyList) keyList { return kept(present).with(all...) }
	newKeysFirst := func(present keyList) keyList { return all.with(kept(present)...) }

	if err := r.distribute(ctx, name, "accepts the new key", newKeysLast); err != nil {
		return err
	}
	return r.distribute(ctx, name, "uses the new key", newKeysFirst)
}

// dropOld leaves only the given key in a secret's file, both on all nodes and in the operator's directory. The parameter
// `name` selects the file.
func (r *Rollout) dropOld(ctx context.Context, name, key string) error {
	only := keyList{key}
	if err := r.distribute(ctx, name, "has only the new key", func(keyList) keyList { return only }); err != nil {
		return err
	}
	return r.Dir.Put(name, only.text())
}

// NewGossipKey returns a line for the file of gossip keys.
func NewGossipKey() string {
	key := make([]byte, cluster.GossipKeyBytes)
	_, _ = rand.Read(key) // never fails (crypto/rand)
	return base64.StdEncoding.EncodeToString(key)
}

func (r *Rollout) rotateGossipKey(ctx context.Context) error {
	key := NewGossipKey()
	if err := r.switchTo(ctx, machine.GossipKey, keyList{key}); err != nil {
		return err
	}
	return r.dropOld(ctx, machine.GossipKey, key)
}

func (r *Rollout) rotateKEK(ctx context.Context) error {
	old := r.keysForNodes(machine.KEK)
	if len(old) >= envelope.MaxKEKs {
		return cli.Fail(cli.ExitConflict,
			fmt.Errorf("the nodes have %d keys, the most that are allowed; first run: syllecta cluster rotate kek --finish",
				len(old)))
	}

	_, key := envelope.NewKEK()
	keys := keyList{key}.with(old...)
	// Save the key in the operator's directory before anything is encrypted with it.
	if err := r.saveKEKs(keys.with(keysIn(machine.KEK, r.secrets[machine.KEK])...)); err != nil {
		return err
	}
	if err := r.switchTo(ctx, machine.KEK, keys); err != nil {
		return err
	}
	return r.rewrap(ctx, key)
}

// rewrap makes the cluster encrypt all data keys with the given key-encryption key, and waits until that is done.
func (r *Rollout) rewrap(ctx context.Context, key string) error {
	id, _, _ := strings.Cut(key, ":")
	var result *types.RewrappedKeys
	err := r.await(ctx, 0, func() (err error) {
		result, err = r.admin.RewrapDataKeys(ctx)
		switch {
		case err != nil:
			return err
		case result.KEK != strings.TrimSpace(id):
			return errors.New("the leader still encrypts with " + result.KEK)
		case result.Remaining > 0 && result.Rewrapped > 0:
			return busyError{fmt.Errorf("%d data keys remain", result.Remaining)}
		case result.Remaining > 0:
			return fmt.Errorf("%d data keys remain, because others are changing them", result.Remaining)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("encrypting the data keys again: %w", err)
	}
	if len(result.Unreadable) > 0 {
		return errors.New("some data keys need a key that no node has; read the runbook with: syllecta manual emergencies/kek-missing.md")
	}
	r.done("all data keys are encrypted with %s", id)
	return nil
}

func (r *Rollout) finishKEK(ctx context.Context) error {
	inUse := r.keysForNodes(machine.KEK)
	if err := r.switchTo(ctx, machine.KEK, inUse); err != nil {
		return err
	}
	if err := r.rewrap(ctx, inUse[0]); err != nil {
		return err
	}

	all := inUse.with(keysIn(machine.KEK, r.secrets[machine.KEK])...)
	for _, h := range r.Hosts {
		all = all.with(h.keys(machine.KEK)...)
	}
	if err := r.retireKEKs(all[1:]); err != nil {
		return err
	}
	return r.dropOld(ctx, machine.KEK, inUse[0])
}

// noteSecrets tells the operator about unfinished rotations, and about secrets that differ between the nodes and the
// operator's directory.
func (r *Rollout) noteSecrets() {
	_, err := r.Dir.NextCA(false)
	hasNextCA := err == nil
	for _, secret := range sortedKeys(Secrets) {
		name := Secrets[secret]
		first := r.Hosts[0].keys(name)
		nodesDiffer := slices.ContainsFunc(r.Hosts, func(h *Host) bool { return !h.keys(name).equal(first) })
		keepsOldKey := name == machine.GossipKey && len(first) > 1
		switch {
		case name == machine.CA && hasNextCA:
			r.Term.Note("a rotation of the CA is not finished; for the next step, run: syllecta cluster rotate ca")
		case name == machine.CA && nodesDiffer && r.trustsSeveralCAs():
			r.Term.Note(r.describeOtherRotation())
		case name == machine.AdminToken && len(r.revokedNodes()) > 0:
			r.Term.Note("a revoked admin token still works on " + strings.Join(r.revokedNodes(), ", ") +
				"; run: syllecta cluster rotate admin-token")
		case nodesDiffer || keepsOldKey:
			r.Term.Note("the nodes have several versions of " + name +
				", as after an interrupted rotation; run: syllecta cluster rotate " + secret)
		case len(first) > 0 && !keysIn(name, r.secrets[name]).has(first[0]):
			r.Term.Note("the nodes keep their " + name + ", which differs from " + r.Dir.Path(name))
		}
	}
}
