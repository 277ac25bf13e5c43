package backupcmd

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/tenantcmd"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/words"
)

// actionRestore is the action of the audit entry about a restore.
const actionRestore = "cluster.restore"

// revocations lists what is valid in a backup, but was revoked later.
type revocations struct {
	keys    []string // the ids of API keys
	secrets []types.RevokedSecrets
}

// revokedSince returns the API keys and providers' secrets that are valid in the backup, but revoked according to the audit log
// of the cluster with the given id.
//
// If the cluster's state descends from the backup, the backup has all revocations up to its index, so only newer entries matter.
// Otherwise the indexes are not comparable, and revokedSince reads the whole log.
func revokedSince(ctx context.Context, t *cli.Terminal, c *client.Client, file *inspectedFile, clusterID string) (
	found revocations, err error) {
	var read atomic.Int64
	finish := t.StartMeter(func(time.Duration) string {
		return "looking for revoked keys and secrets: read " + words.Number(read.Load()) + " audit log entries"
	})
	defer finish()

	revoked := fsm.Identity{RevokedKeys: make(map[string]int64), RemovedSecrets: make(map[string]bool)}
	descendsFromBackup := clusterID == file.State.ClusterID // a recovery changes the id, but a restore does not
	err = tenantcmd.WalkAuditBackward(ctx, c, func(e *types.AuditEntry) bool {
		if descendsFromBackup && e.Index <= file.State.Index {
			return false
		}
		read.Add(1)
		if e.Action == actionRestore {
			descendsFromBackup = false
		}
		noteRevoked(&revoked, e, file)
		return true
	})
	if err != nil {
		return found, fmt.Errorf("read the audit log: %w", err)
	}
	for _, k := range file.Directory.GoodKeys(revoked.RevokedKeys) {
		found.keys = append(found.keys, k.PublicID)
	}
	for _, s := range file.Directory.GoodSecrets(revoked.RemovedSecrets) {
		found.secrets = append(found.secrets, types.RevokedSecrets{
			Tenant: s.Tenant.Slug, Provider: s.Source.Provider, Source: s.Source.Name, SecretIDs: s.IDs, Remaining: s.Remaining(),
		})
	}
	return found, nil
}

// noteRevoked adds the keys and secrets that an audit entry has revoked.
func noteRevoked(revoked *fsm.Identity, e *types.AuditEntry, file *inspectedFile) {
	atMs := e.At.UnixMilli()
	switch e.Action {
	case fsm.ActionRevokeKey:
		revoked.RevokedKeys[e.Target] = atMs
	case fsm.ActionDeleteTenant:
		// If the backup has a tenant that was deleted earlier, a restore had brought the tenant back, and its keys count again.
		if t := file.Directory.TenantByName(e.Target); t != nil && atMs >= file.State.ClockMs {
			revoked.RevokeTenant(file.Directory, t.ID, atMs)
		}
	}

	change := fsm.AuditEntry{Action: e.Action}
	for _, c := range e.Changes {
		change.Changes = append(change.Changes, fsm.AuditChange(c))
	}
	for _, secret := range change.RemovedSecrets() {
		revoked.RemovedSecrets[secret] = true
	}
}

// maxShownKeys bounds the revoked keys that are listed.
const maxShownKeys = 10

// describeRevoked says what happens to keys that were revoked since the backup. It returns "" if there are none.
func (f *restoreFlags) describeRevoked(total int, ids []string) string {
	if total == 0 {
		return ""
	}
	become := "stay revoked"
	if f.reviveKeys {
		become = "are valid again"
	}
	shown := ids[:min(len(ids), maxShownKeys)]
	more := ""
	if total > len(shown) {
		more = fmt.Sprintf(" and %d more", total-len(shown))
	}
	return cli.Printable(fmt.Sprintf("API keys that were revoked since the backup was taken, and %s: %s%s",
		become, strings.Join(shown, ", "), more)) + "\n"
}

// describeSecrets says what happens to the providers' secrets that were removed since the backup, and names the sources that
// need a new one. The parameter total counts the sources. It returns "" if there are none.
func (f *restoreFlags) describeSecrets(total int, sources []types.RevokedSecrets) string {
	if total == 0 {
		return ""
	}
	become := "stay removed"
	if f.reviveKeys {
		become = "are valid again"
	}
	var text strings.Builder
	fmt.Fprintf(&text, "provider secrets that were removed since the backup was taken, and %s:\n", become)
	for _, s := range sources {
		name := s.Provider
		if s.Source != fsm.DefaultSourceName {
			name += "/" + s.Source
		}
		line := fmt.Sprintf("  tenant %s, source %s: %s", s.Tenant, name, strings.Join(s.SecretIDs, ", "))
		switch {
		case f.reviveKeys:
		case s.Remaining > 0:
			line += "; it keeps " + cli.Count(s.Remaining, "other secret")
		default:
			add := "syllecta source secret add " + cli.ShellWord(name) + " --tenant " + cli.ShellWord(s.Tenant) + " --secret-file FILE"
			line += "; it needs a secret after the restore, and returns 503 until you run: " + f.WithConnection(add)
		}
		text.WriteString(cli.Printable(line) + "\n")
	}
	if total > len(sources) {
		fmt.Fprintf(&text, "  and %d more; \"syllecta source list --tenant SLUG\" shows how many secrets each source has\n", total-len(sources))
	}
	return text.String()
}
