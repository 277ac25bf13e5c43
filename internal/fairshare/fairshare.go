// Package fairshare divides something limited, such as memory or the slots of a queue, by one rule: a tenant may hold at most as much
// as stays free. So one tenant gets at most half, and a tenant that takes too much is refused before the others are.
//
// The caller keeps the limit and the mutex, because some limits change while a node runs, and most mutexes guard more than the counts.
package fairshare

// Allows reports whether a tenant that holds held may take n more. free is the amount that is free before the tenant takes n.
func Allows[N int | int64](held, n, free N) bool { return held+n <= free-n }

// AllowsAny is the rule for a limit that the last request may exceed: a tenant may take any amount while it holds less than is free.
func AllowsAny(held, free int64) bool { return held < free }

// Held counts how much each tenant holds. It omits those that hold nothing, so it does not grow over time. The zero value is ready for use.
type Held[K comparable] map[K]int64

// Add counts n more for a tenant, whatever the rule says. A negative n gives that much back.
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

// Take counts n more for a tenant if Allows permits that, and reports whether it does.
func (h *Held[K]) Take(tenant K, n, free int64) bool {
	if !Allows((*h)[tenant], n, free) {
		return false
	}
	h.Add(tenant, n)
	return true
}
