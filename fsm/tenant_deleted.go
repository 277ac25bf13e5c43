package fsm

import (
	"encoding/binary"
	"slices"

	"github.com/syllecta/syllecta/snapshot"
)

// A deleted tenant stays in the Directory with only its ID and PublicID, so that neither is used again. Directory.Tenant
// still returns such a tenant, because its events exist until the deletion has removed them. The tenant stays suspended, and
// no command changes it.

// IsDeleted reports whether the deletion of a tenant has begun.
func (d *Directory) IsDeleted(id TenantID) bool {
	_, found := slices.BinarySearch(d.deleted, id)
	return found
}

// DeletedTenant returns the deleted tenant with that public id, or nil. While the deletion is still running, name may also
// be the tenant's slug.
func (d *Directory) DeletedTenant(name string) *Tenant {
	if t := d.byName[name]; t != nil && d.IsDeleted(t.ID) {
		return t
	}
	return nil
}

// FollowsDeleted reports whether any tenant older than t is deleted. If so, t may have reused that tenant's slug.
func (d *Directory) FollowsDeleted(t *Tenant) bool { return len(d.deleted) > 0 && d.deleted[0] < t.ID }

// aboutDeletedTenant reports whether a command is about a deleted tenant. That happens if the command was in flight when the
// deletion began.
func (m *Machine) aboutDeletedTenant(cmd Command) bool {
	var id TenantID
	switch c := cmd.(type) {
	case tenantCommand:
		id, _ = c.ownAudit()
	case recordCommand:
		id = c.record().Tenant
	case ReportAttempt:
		id = c.Tenant
	}
	return m.directory.IsDeleted(id)
}

func (s *Snapshot) writeDeletedTenants(w *snapshot.Writer) error {
	for _, id := range s.directory.deleted {
		if err := w.Append(binary.AppendUvarint(nil, uint64(id))); err != nil {
			return err
		}
	}
	return nil
}

func (s *sectionReader) readDeletedTenant(d *decoder) error {
	dir := s.m.directory
	id := d.tenant()
	n := len(dir.deleted)
	outOfOrder := n > 0 && dir.deleted[n-1] >= id
	if dir.Tenant(id) == nil || outOfOrder {
		d.fail("deleted tenant unknown or out of order")
	}
	dir.deleted = append(dir.deleted, id)
	return d.finish()
}
