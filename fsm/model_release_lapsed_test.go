package fsm

func (o *model) releaseLapsed(c ReleaseLapsed) Result {
	if o.level < 17 || o.tenants[c.Tenant] == nil || c.Tenant == o.deletions.tenant {
		return Result{Outcome: NotFound}
	}
	result := Result{Outcome: Deleted}
	for _, listed := range c.Locks {
		id := newID(c.Tenant, c.Scope, listed.Key)
		r := o.find(id)
		lapsed := r != nil && r.completed == nil && r.leaseEnd <= o.now
		if lapsed && r.fence == listed.Fence && o.control.dateOf(r.leaseEnd) == listed.LeaseEndMs {
			o.set(id, nil)
			o.control.released++
			result.Count++
		}
	}
	return result
}

// nextReleaseLapsed names the tenant's records in any state. Some have the fence or the lease of an earlier listing.
func (tr *trial) nextReleaseLapsed(pick func(n int) int, tenant TenantID) Command {
	if tr.model.level < Level17 && pick(4) > 0 {
		return toLevel17
	}
	c := ReleaseLapsed{Tenant: []TenantID{tenant, tenant, tenant, 99}[pick(4)], Scope: "s"}
	for _, key := range []string{"a", middlewaresKey} {
		r := tr.model.records[newID(tenant, "s", key)]
		if r == nil {
			continue
		}
		listed := ListedLock{Key: key, Fence: r.fence, LeaseEndMs: tr.m.directory.DateMs(never(r.leaseEnd))}
		switch pick(6) {
		case 0:
			listed.Fence--
		case 1:
			listed.LeaseEndMs = max(0, listed.LeaseEndMs-1)
		}
		c.Locks = append(c.Locks, listed)
	}
	return c
}
