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

// showAudit shows the audit log: each change of tenants, keys, plans, sources and events, each removal of a node, and each
// change of a record by an admin or in the Backoffice. Only the deletion of a tenant changes entries: it blanks those of the tenant.
func showAudit(ctx context.Context, req *request, in types.AuditQuery) (*types.AuditPage, error) {
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	page, err := req.auditPage(ctx, in)
	if err == nil && in.After == 0 && in.Before == 0 { // once for a walk through all pages
		page.VerifiedThrough = verifyAudit(ctx, req.Node(), page.Total)
		err = ctx.Err()
	}
	return page, err
}

// auditPasses bounds how often a verification begins.
const auditPasses = 3

// verifyAudit returns how many of the first total entries come before the first wrong one. The deletion of a tenant may give the log new
// hashes between two pages, so verifyAudit begins again if the last good entry has changed. It returns nil if that happens in every pass.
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

// followAuditChain recomputes the hashes of the first total entries. It returns how many are right, and the hash of the last of those.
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

// showTenantAudit shows the entries of the audit log that are about one tenant. An API key gets no hashes, and no addresses of admins.
func showTenantAudit(ctx context.Context, req *request, in types.AuditQuery) (*types.AuditPage, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	if in.Tenant != "" && in.Tenant != t.Slug && in.Tenant != t.PublicID {
		return nil, problem.InvalidField.New("tenant must be %s here, or be left out", t.Slug)
	}
	if err := req.TakeListing(t); err != nil { // a search that finds little reads the entries of all tenants
		return nil, err
	}
	in.Tenant = t.PublicID
	page, err := req.auditPage(ctx, in)
	if err != nil || req.Role() != pipeline.RoleTenant {
		return page, err
	}
	for i := range page.Entries {
		e := &page.Entries[i]
		e.Hash = "" // which would confirm a guess of what is left out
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
	after, last := uint64(in.After), total // the entries that are left to read
	if in.Before > 0 {
		last = min(last, uint64(in.Before)-1)
	}
	for after < last && ctx.Err() == nil {
		count := min(last-after, uint64(limit)+1)
		from := after
		if in.Order == "desc" {
			from = last - count
		}
		entries, _ := req.Node().AuditLog(from, int(count))
		if after += count; in.Order == "desc" {
			after, last = after-count, from
			slices.Reverse(entries)
		}
		for i := range entries {
			e := &entries[i]
			if in.Tenant != "" && e.Tenant != in.Tenant || in.Actor != "" && e.By.Name != in.Actor ||
				in.Key != "" && !directory.NamesKey(e, in.Key) {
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

// targetName returns the name of what an entry is about, or "" if it has none or is gone.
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
