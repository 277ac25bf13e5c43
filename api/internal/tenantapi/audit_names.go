package tenantapi

import (
	"strings"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// maxNameSearch bounds the entries that one request reads to find out who links were for.
const maxNameSearch = 20_000

// actorNames finds the names of the actors on a page of the audit log.
type actorNames struct {
	node     Node
	links    map[string]string // by their ids
	searched int
}

// of returns the name of the API key that made a change, or of the person that the link was for. It is "" if there is none.
func (n *actorNames) of(d *fsm.Directory, e *fsm.AuditEntry) string {
	if strings.HasPrefix(e.By.Name, linkPrefix) {
		return n.ofLink(e)
	}
	if t := d.TenantByName(e.Tenant); t != nil && e.By.Role == fsm.TenantRole {
		if k := pipeline.KeyNamed(d, t.ID, e.By.Name); k != nil {
			return types.KeyLabel(k.PublicID, k.Name, k.Hint)
		}
	}
	return ""
}

// ofLink searches backwards for the sign-in, because only the log keeps the name after the session.
func (n *actorNames) ofLink(e *fsm.AuditEntry) string {
	name, found := n.links[e.By.Name]
	for last := e.Seq; !found && last > 0 && n.searched < maxNameSearch; {
		count := min(last, defaultAuditEntries)
		last -= count
		n.searched += int(count)
		entries, _ := n.node.AuditLog(last, int(count))
		for i := range entries {
			if use := &entries[i]; use.Action == fsm.ActionUseLink && use.By.Name == use.Target {
				n.links[use.Target] = ""
				if c := use.Changes[0]; c.Member == "name" {
					n.links[use.Target] = c.After
				}
			}
		}
		name, found = n.links[e.By.Name]
	}
	return name
}
