package tenantapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const defaultAuditEntries = 100

// showAudit lists the entries of the audit log. The log records every change to tenants, API keys, plans, sources and events,
// every node removal, and every change to a record by an admin or in the Backoffice. Entries are immutable, except that deleting a
// tenant blanks the entries about that tenant.
func showAudit(ctx context.Context, req *request, in types.AuditQuery) (*types.AuditPage, error) {
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	page, err := req.auditPage(ctx, in)
	if err == nil && in.After == 0 && in.Before == 0 { // verify only with the first page of a listing
		page.VerifiedThrough = verifyAudit(ctx, req.Node(), page.Total)
		err = ctx.Err()
	}
	return page, err
}

// auditPasses limits how often verifyAudit starts from the first entry.
const auditPasses = 3

// verifyAudit checks the hash chain of the audit log from its start, for as many entries as the parameter total says. It
// returns how many entries come before the first wrong one.
//
// The deletion of a tenant recomputes the hashes of the log. verifyAudit reads the log in pages, so a deletion between two
// pages can make a correct hash look wrong. After a wrong hash, verifyAudit therefore reads the last good entry again, and
// starts over if that entry has changed. It returns nil if it had to start over in every pass.
func verifyAudit(ctx context.Context, n Node, total uint64) *uint64 {
	for range auditPasses {
		verified, hash := followAuditChain(ctx, n, total)
		if verified == total || verified == 0 {
			return &verified
		}
		if again, _ := n.AuditLog(verified-1, 1); len(again) == 0 || again[0].Hash == hash {
			return &verified
		}
	}
	return nil
}

// followAuditChain recomputes the hashes of the first `total` entries, and stops at the first wrong one. It returns the
// number of correct entries, and the hash of the last correct entry.
func followAuditChain(ctx context.Context, n Node, total uint64) (verified uint64, previous [32]byte) {
	for verified < total && ctx.Err() == nil {
		entries, _ := n.AuditLog(verified, int(min(total-verified, defaultAuditEntries)))
		if len(entries) == 0 { // a backup was restored meanwhile
			break
		}
		for i := range entries {
			if hash, err := entries[i].ChainHash(previous); err != nil || hash != entries[i].Hash {
				return verified, previous
			}
			previous = entries[i].Hash
			verified++
		}
	}
	return verified, previous
}

// showTenantAudit lists a tenant's audit log entries. For an API key, the response omits hashes and the IP addresses of admins.
func showTenantAudit(ctx context.Context, req *request, in types.AuditQuery) (*types.AuditPage, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	if in.Tenant != "" && in.Tenant != t.Slug && in.Tenant != t.PublicID {
		return nil, problem.InvalidField.New("tenant must be %s or be omitted", t.Slug)
	}
	// This request is rate-limited, because a search with few matches reads the entries of all tenants.
	if err := req.TakeListing(t); err != nil {
		return nil, err
	}
	in.Tenant = t.PublicID
	page, err := req.auditPage(ctx, in)
	if err != nil || req.Role() != pipeline.RoleTenant {
		return page, err
	}
	for i := range page.Entries {
		e := &page.Entries[i]
		// The hash covers the address, which is left out below for admins. With the hash, the client could confirm a guess
		// of that address.
		e.Hash = ""
		if e.Role != fsm.TenantRole {
			e.Address = ""
		}
	}
	return page, nil
}

// auditPage reads the entries that a query selects.
func (req *request) auditPage(ctx context.Context, in types.AuditQuery) (*types.AuditPage, error) {
	directory := req.Node().Directory()
	if t := directory.TenantByName(in.Tenant); t != nil {
		in.Tenant = t.PublicID
	}
	_, total := req.Node().AuditLog(0, 0)
	page := &types.AuditPage{Total: total}
	names := actorNames{node: req.Node(), links: make(map[string]string)}
	limit := cmp.Or(int(in.Limit), defaultAuditEntries)
	unread := auditRange{after: uint64(in.After), last: total, descending: in.Order == "desc"}
	if in.Before > 0 {
		unread.last = min(unread.last, uint64(in.Before)-1)
	}

	for unread.after < unread.last && ctx.Err() == nil {
		entries := unread.take(req.Node(), uint64(limit)+1)
		for i := range entries {
			e := &entries[i]
			if !matchesAudit(&in, directory, e) {
				continue
			}
			if len(page.Entries) == limit {
				page.Next = page.Entries[limit-1].Seq
				return page, nil
			}
			entry := AuditEntryOf(directory, e)
			entry.ActorName = names.of(directory, e)
			page.Entries = append(page.Entries, entry)
		}
	}
	return page, ctx.Err()
}

// auditRange is a cursor over the audit log. The entries with after < Seq <= last are left to read.
type auditRange struct {
	after, last uint64
	descending  bool
}

// take reads at most limit entries in the order of the listing, and removes them from the range. The range must not be empty.
func (r *auditRange) take(n Node, limit uint64) []fsm.AuditEntry {
	count := min(r.last-r.after, limit)
	if r.descending {
		r.last -= count
		entries, _ := n.AuditLog(r.last, int(count))
		slices.Reverse(entries)
		return entries
	}
	entries, _ := n.AuditLog(r.after, int(count))
	r.after += count
	return entries
}

// matchesAudit reports whether an entry passes the filters of a query.
func matchesAudit(in *types.AuditQuery, d *fsm.Directory, e *fsm.AuditEntry) bool {
	if in.Tenant != "" && e.Tenant != in.Tenant {
		return false
	}
	if in.Actor != "" && e.By.Name != in.Actor {
		return false
	}
	return in.Key == "" || d.NamesKey(e, in.Key)
}

// targetName returns the name of an entry's target, or "" if the target has no name or no longer exists.
func targetName(d *fsm.Directory, e *fsm.AuditEntry) string {
	t := d.TenantByName(e.Tenant)
	if t == nil {
		return ""
	}
	if e.Target == t.PublicID {
		return t.Slug
	}
	if s := d.Source(t.ID, e.Target); s != nil {
		return strings.TrimSuffix(s.Provider+"/"+s.Name+"/"+s.Destination, "/")
	}
	for _, k := range d.Keys(t.ID) {
		if k.PublicID == e.Target {
			return k.Name
		}
	}
	return ""
}

// AuditEntryOf returns an entry as an admin sees it.
func AuditEntryOf(d *fsm.Directory, e *fsm.AuditEntry) types.AuditEntry {
	out := types.AuditEntry{
		Seq:        e.Seq,
		Index:      e.Index,
		At:         types.TimeOf(e.AtMs),
		Actor:      e.By.Name,
		Role:       e.By.Role,
		RequestID:  e.By.RequestID,
		Address:    e.By.Address,
		Tenant:     e.Tenant,
		Action:     e.Action,
		Target:     e.Target,
		TargetName: targetName(d, e),
		Hash:       hex.EncodeToString(e.Hash[:]),
	}
	for _, c := range e.Changes {
		out.Changes = append(out.Changes, types.AuditChange(c))
	}
	return out
}
