package fsm

import (
	"encoding/binary"
	"math"
)

// ActionRevokeKey is the action that the audit log records when an API key is revoked.
const ActionRevokeKey = "key.revoke"

// RevokeKey revokes an API key. The tenant's records stay.
type RevokeKey struct {
	Tenant   TenantID
	PublicID string
}

func (RevokeKey) commandType() CommandType { return TypeRevokeKey }

func (c RevokeKey) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	return appendString(b, c.PublicID)
}

func decodeRevokeKey(d *decoder) Command {
	return RevokeKey{Tenant: d.tenant(), PublicID: d.string(1, MaxNameBytes, "key id")}
}

// apply revokes a key. Revoking it again changes nothing.
func (c RevokeKey) apply(m *Machine) Result {
	old := m.directory.key(c.Tenant, c.PublicID)
	if old == nil {
		return Result{Outcome: NotFound}
	}
	if old.RevokedAtMs != 0 {
		return Result{Outcome: OK, Key: old}
	}
	k := *old
	k.RevokedAtMs = max(1, m.wallMs()) // 0 means not revoked
	d := m.directory.clone()
	d.setKey(&k)
	m.directory = d
	return Result{Outcome: OK, Key: &k, Existed: true}
}

func (c RevokeKey) audit(before, after *Directory, r *Result) subject {
	return subject{ActionRevokeKey, c.PublicID,
		compare(keyFields(before, before.key(c.Tenant, c.PublicID)), keyFields(after, r.Key))}
}

// ownAudit exempts this command from the daily limit on the bytes that a tenant may add to the audit log. Revoking must
// always work, and it happens only once for each key.
func (c RevokeKey) ownAudit() (TenantID, int64) { return c.Tenant, math.MaxInt64 }
