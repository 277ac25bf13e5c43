package store

import "bytes"

// Keys calls yield for the keys of a scope in byte order, until yield returns false. It includes only the keys that begin
// with `prefix` and are greater than `after`.
//
// If a key's record has expired at nowMs, Keys still yields the key, but with a nil rec. That lets the caller stop a scan
// that passes over many expired records.
func Keys(rows Reader, tenant TenantID, scope, prefix, after string, nowMs int64, yield func(key string, rec *Record) bool) {
	from := append(appendScopeRow(nil, tenant, scope), prefix...)
	to := PrefixEnd(from)
	if next := rowAfter(tenant, scope, after); after != "" && bytes.Compare(next, from) > 0 {
		from = next
	}
	if bytes.Compare(from, to) >= 0 {
		return
	}
	rows.Scan(from, to, false, func(row, value []byte) bool {
		_, _, key := splitKeyRow(row)
		p := decodeLocation(value)
		if p.expiresAtMs <= nowMs {
			return yield(string(key), nil)
		}
		var rec Record
		p.read(rows).decode(&rec)
		return yield(string(key), &rec)
	})
}

// rowAfter returns the smallest key row that is greater than the row of key.
func rowAfter(tenant TenantID, scope, key string) []byte {
	row := append(appendScopeRow(nil, tenant, scope), key...)
	return append(row, 0)
}

// Lookup is like Keys for one exact key: rec is nil if the record has expired. It is cheaper than a scan, because the store
// on disk can use its Bloom filters, and does not have to step over deleted rows.
func Lookup(rows Reader, tenant TenantID, scope, key string, nowMs int64) (rec *Record, ok bool) {
	value, ok := rows.Get(append(appendScopeRow(nil, tenant, scope), key...))
	if !ok {
		return nil, false
	}
	if p := decodeLocation(value); p.expiresAtMs > nowMs {
		rec = new(Record)
		p.read(rows).decode(rec)
	}
	return rec, true
}

// KeyNames calls yield for the keys of a scope that lie strictly between `after` and `before`, in byte order, until yield
// returns false. It reads no records, so it may yield keys whose records have expired.
func KeyNames(rows Reader, tenant TenantID, scope, after, before string, yield func(key string) bool) {
	from := rowAfter(tenant, scope, after)
	to := append(appendScopeRow(nil, tenant, scope), before...)
	if bytes.Compare(from, to) >= 0 {
		return
	}
	rows.Scan(from, to, false, func(row, _ []byte) bool {
		_, _, key := splitKeyRow(row)
		return yield(string(key))
	})
}

// Scopes calls yield for a tenant's scopes that are greater than `after`, in byte order, until yield returns false. Each
// scope costs one seek. It may yield a scope whose records have all expired, if their rows have not been removed yet.
func Scopes(rows Reader, tenant TenantID, after string, yield func(scope string) bool) {
	for {
		from := PrefixEnd(appendScopeRow(nil, tenant, after))
		to := PrefixEnd(appendTenantRow(nil, tenant))
		found := false
		rows.Scan(from, to, false, func(row, _ []byte) bool {
			_, scope, _ := splitKeyRow(row)
			after = string(scope)
			found = true
			return false
		})
		if !found || !yield(after) {
			return
		}
	}
}
