package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/syllecta/syllecta/snapshot"
)

// MaxUsedLinks limits how many sign-in links are remembered as used. A used link is forgotten once it has expired.
const MaxUsedLinks = 10_000

// MaxUsedLinksOfTenant limits the used links of one tenant, so that one tenant cannot use up MaxUsedLinks and keep other
// tenants from signing in.
const MaxUsedLinksOfTenant = 1_000

// UseLink marks a sign-in link of the Backoffice as used, so that the link works only once in the whole cluster. If the link
// was used before, the outcome is Conflict. Nodes propose UseLink only below Level5. From Level5 on, they propose PutSession
// instead.
type UseLink struct {
	ID     string   // 1…MaxNameBytes
	Tenant TenantID // the tenant whose pages the link opens; 0 for the admin's pages
	Name   string   // who the link is for; 0…MaxNameBytes
	// EndsAtMs is when the link expires, as a wall-clock time in Unix milliseconds.
	EndsAtMs int64
}

// usedLink is a sign-in link that must not work again.
type usedLink struct {
	id       string
	tenant   TenantID // 0 for the admin
	endsAtMs int64
}

func (UseLink) commandType() CommandType { return TypeUseLink }

func (c UseLink) appendPayload(b []byte) []byte {
	b = appendString(b, c.ID)
	b = binary.AppendVarint(b, int64(c.Tenant))
	b = appendString(b, c.Name)
	return binary.AppendVarint(b, c.EndsAtMs)
}

func decodeUseLink(d *decoder) Command {
	return UseLink{
		ID:       d.string(1, MaxNameBytes, "link id"),
		Tenant:   TenantID(d.integer(0, MaxTenants, "tenant")),
		Name:     d.string(0, MaxNameBytes, "name"),
		EndsAtMs: d.integer(0, MaxTimestampMs, "end"),
	}
}

func (c UseLink) apply(m *Machine) Result {
	now := m.wallMs()
	links := slices.DeleteFunc(slices.Clone(m.directory.usedLinks), func(l usedLink) bool { return l.endsAtMs <= now })
	ofTenant := 0
	for _, l := range links {
		if l.tenant == c.Tenant {
			ofTenant++
		}
	}
	switch {
	case c.EndsAtMs <= now:
		return Result{Outcome: NotFound}
	case slices.ContainsFunc(links, func(l usedLink) bool { return l.id == c.ID }):
		return Result{Outcome: Conflict}
	case len(links) >= MaxUsedLinks:
		return Result{Outcome: LimitReached, Limit: MaxUsedLinks}
	case c.Tenant != 0 && ofTenant >= MaxUsedLinksOfTenant:
		return Result{Outcome: LimitReached, Limit: MaxUsedLinksOfTenant}
	}

	d := m.directory.clone()
	d.usedLinks = append(links, usedLink{c.ID, c.Tenant, c.EndsAtMs})
	m.directory = d
	return Result{Outcome: OK}
}

func (c UseLink) audit(_, after *Directory, _ *Result) subject {
	fields := []field{{"name", c.Name}}
	if t := after.Tenant(c.Tenant); t != nil {
		fields = append(fields, field{"tenant", t.PublicID})
	}
	return subject{ActionUseLink, c.ID, compare(nil, append(fields, field{"endsAt", instantText(c.EndsAtMs)}))}
}

func (c UseLink) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay }

func (s *Snapshot) writeLinks(w *snapshot.Writer) error {
	for _, l := range s.directory.usedLinks {
		b := binary.AppendVarint(appendString(nil, l.id), int64(l.tenant))
		if err := w.Append(binary.AppendVarint(b, l.endsAtMs)); err != nil {
			return err
		}
	}
	return nil
}

func (s *sectionReader) readLink(d *decoder) error {
	l := usedLink{
		id:       d.string(1, MaxNameBytes, "link id"),
		tenant:   TenantID(d.integer(0, MaxTenants, "tenant")),
		endsAtMs: d.integer(0, MaxTimestampMs, "end"),
	}
	if err := d.finish(); err != nil {
		return err
	}
	links := &s.m.directory.usedLinks
	if len(*links) >= MaxUsedLinks || slices.ContainsFunc(*links, func(other usedLink) bool { return other.id == l.id }) {
		return fmt.Errorf("%w: duplicate used link, or too many used links", ErrMalformed)
	}
	*links = append(*links, l)
	return nil
}
