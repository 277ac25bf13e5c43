// Package fairshare divides a limited resource, such as memory or the slots of a queue, among tenants. It has one rule: a
// tenant may take more only if, afterwards, at least as much is still free as the tenant holds. So one tenant gets at most
// half, and the tenant that holds the most is refused first.
//
// The package stores no limit and has no mutex. Both belong to the caller, because some limits change while a node runs, and
// most callers need their mutex for other data as well.
package fairshare

// Allows reports whether a tenant may take n more units. The parameter `held` is the amount that the tenant already holds.
// The parameter `free` is the amount that is free before the tenant takes n.
func Allows[N int | int64](held, n, free N) bool { return held+n <= free-n }

// AllowsAny is like Allows, but for a soft limit. A tenant may take any amount, as long as it currently holds less than is
// free. So the last request that is admitted may exceed the limit.
func AllowsAny(held, free int64) bool { return held < free }

// Held counts how much each tenant holds. It omits tenants that hold nothing, so it does not grow over time. The zero value
// is ready for use. Held is not safe for concurrent use.
type Held[K comparable] map[K]int64

// Add adds n to a tenant's count without checking the rule. A negative n releases that much.
func (h *Held[K]) Add(tenant K, n int64) {
	switch sum := (*h)[tenant] + n; {
	case sum == 0:
		delete(*h, tenant)
	case *h == nil:
		*h = Held[K]{tenant: sum}
	default:
		(*h)[tenant] = sum
	}
}

// Take adds n to a tenant's count if Allows permits that, and reports whether it did.
func (h *Held[K]) Take(tenant K, n, free int64) bool {
	if !Allows((*h)[tenant], n, free) {
		return false
	}
	h.Add(tenant, n)
	return true
}
