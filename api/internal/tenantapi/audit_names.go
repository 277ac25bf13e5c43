package tenantapi

import (
	"strings"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// maxNameSearch limits how many audit entries one request reads in order to find the names of people who used a sign-in
// link.
const maxNameSearch = 20_000

// actorNames finds the names of the actors on a page of the audit log.
type actorNames struct {
	node     Node
	links    map[string]string // the people's names, by the id of the link
	searched int
}

// The method `of` returns the name of the actor that made a change. That is the name of the API key or, for a sign-in link,
// the name of the person for whom the link was made. It returns "" if there is no such name.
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

// ofLink returns the name of the person who made a change after signing in with a link. It searches the audit log backwards
// for the sign-in, because only the audit log keeps the name once the session has ended.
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
