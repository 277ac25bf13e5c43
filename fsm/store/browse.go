package store

import "bytes"

// Keys calls yield for the keys of a scope that begin with prefix and come after a key, in the order of their bytes, until yield
// returns false. rec is nil for a record that has expired at nowMs, so that the caller can bound its work.
func Keys(rows Reader, tenant TenantID, scope, prefix, after string, nowMs int64, yield func(key string, rec *Record) bool) {
	from := append(appendScopeRow(nil, tenant, scope), prefix...)
	to := PrefixEnd(from)
	if next := append(append(appendScopeRow(nil, tenant, scope), after...), 0); after != "" && bytes.Compare(next, from) > 0 {
		from = next
	}
	if bytes.Compare(from, to) >= 0 {
		return
	}
	rows.Scan(from, to, false, func(row, value []byte) bool {
		_, _, key := splitKeyRow(row)
		p := decodePlace(value)
		if p.expiresAtMs <= nowMs {
			return yield(string(key), nil)
		}
		var rec Record
		p.read(rows).decode(&rec)
		return yield(string(key), &rec)
	})
}

// Lookup is Keys for one whole key. It is cheaper than a scan: a disk can ask its Bloom filters, and passes no deleted rows.
func Lookup(rows Reader, tenant TenantID, scope, key string, nowMs int64) (rec *Record, ok bool) {
	value, ok := rows.Get(append(appendScopeRow(nil, tenant, scope), key...))
	if !ok {
		return nil, false
	}
	if p := decodePlace(value); p.expiresAtMs > nowMs {
		rec = new(Record)
		p.read(rows).decode(rec)
	}
	return rec, true
}

// KeyNames calls yield for the keys of a scope with after < key < before, in the order of their bytes, until yield returns false.
// It reads no record, so some of them may have expired.
func KeyNames(rows Reader, tenant TenantID, scope, after, before string, yield func(key string) bool) {
	from := append(append(appendScopeRow(nil, tenant, scope), after...), 0)
	to := append(appendScopeRow(nil, tenant, scope), before...)
	if bytes.Compare(from, to) >= 0 {
		return
	}
	rows.Scan(from, to, false, func(row, _ []byte) bool {
		_, _, key := splitKeyRow(row)
		return yield(string(key))
	})
}

// Scopes calls yield for a tenant's scopes that come after one, in the order of their bytes, until yield returns false. Each takes
// one seek. The records of a scope may all have expired, and not be swept yet.
func Scopes(rows Reader, tenant TenantID, after string, yield func(scope string) bool) {
	for more := true; more; {
		more = false
		rows.Scan(PrefixEnd(appendScopeRow(nil, tenant, after)), PrefixEnd(appendTenantRow(nil, tenant)), false, func(row, _ []byte) bool {
			_, scope, _ := splitKeyRow(row)
			after, more = string(scope), true
			return false
		})
		more = more && yield(after)
	}
}
