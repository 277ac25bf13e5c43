package gatewayapi

import (
	"context"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// maxRewraps limits how many data keys one request rewraps, that is, encrypts again with the current key-encryption key.
	// The rewrapped keys are committed as one log entry.
	maxRewraps = 100
	// maxUnreadable limits how many undecryptable data keys a response lists.
	maxUnreadable = 100
)

// rewrapDataKeys re-encrypts the tenants' data keys with the current key-encryption key. Data keys that already use that key are
// skipped, so you can repeat the request at any time. The leader first reloads its key file. Nothing changes while that file is
// unusable, or while a reachable node is missing the current key. Remove an old key only if the response reports the new one.
func rewrapDataKeys(ctx context.Context, req *request, _ struct{}) (*types.RewrappedKeys, error) {
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	vault, unchecked, err := req.awaitKEKs(ctx)
	if err != nil {
		return nil, err
	}
	current, ok := vault.Current()
	if !ok {
		return nil, problem.NoKEK.New("this node has no key-encryption key: create one with syllecta kek generate, copy it to every " +
			"node, and start the nodes with --kek-file; nothing was changed")
	}

	out := &types.RewrappedKeys{KEK: current, UncheckedNodes: unchecked}
	calls := req.planRewrap(vault, out)
	if len(calls) == 0 {
		return out, nil
	}
	results, err := req.Propose(ctx, calls...)
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		put := calls[i].Command.(fsm.Audited).Command.(fsm.PutDataKey)
		// The log entry may have been proposed twice. In that case the first proposal has replaced the data key, and the
		// outcome of the second proposal does not report a success. So check the stored data key instead of the command's
		// outcome.
		if r.Tenant != nil && r.Tenant.DataKey == string(put.Wrapped) {
			out.Rewrapped++
		} else {
			out.Remaining++ // another request has changed the data key first
		}
	}
	return out, nil
}

// planRewrap returns the commands that rewrap up to maxRewraps data keys. In the response out, it reports the keys that it
// cannot decrypt, and counts the keys that remain for a later request.
func (req *request) planRewrap(vault *envelope.Vault, out *types.RewrappedKeys) (calls []cluster.Call) {
	for _, t := range req.Node().Directory().Tenants() {
		if t.DataKey == "" {
			continue
		}
		wrapped, changed, err := vault.Rewrap(t.PublicID, []byte(t.DataKey))
		switch {
		case err != nil && len(out.Unreadable) < maxUnreadable:
			out.Unreadable = append(out.Unreadable, types.UnreadableKey{Tenant: t.Slug, Detail: err.Error()})
		case err != nil:
			out.MoreUnreadable++
		case !changed: // the data key is already wrapped under the current key
		case len(calls) == maxRewraps:
			out.Remaining++
		default:
			cmd := fsm.PutDataKey{Tenant: t.ID, Wrapped: wrapped, Replace: true, Old: []byte(t.DataKey)}
			calls = append(calls, cluster.Call{Command: fsm.Audited{By: req.Actor(), Command: cmd}})
		}
	}
	return calls
}
