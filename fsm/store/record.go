package store

import "encoding/binary"

// Record is a completed record. Its byte slices alias the store's memory: never write to them.
type Record struct {
	Status      uint16 // MinStatus…MaxStatus
	Headers     []byte // JSON object, verbatim; at most MaxHeadersBytes
	Body        []byte // JSON value, verbatim; 1…MaxBodyBytes
	Fingerprint string // of the client's request; 0…MaxFingerprintBytes
	// CreatedAtMs is the wall-clock time at which the record was completed, in Unix milliseconds.
	CreatedAtMs int64
	// ExpiresAtMs is when the record expires, on the cluster clock. But in the fsm.Result of a command, it is a wall-clock
	// time.
	ExpiresAtMs int64

	// DuringDeletion is 0 unless the record was saved during a bulk deletion that covered its key. Then it is the number of
	// the newest such deletion. That deletion and older ones leave the record in place.
	DuringDeletion int64

	// These fields describe the lock that was held when the record was completed. Fence is 0 if there was no lock, or if the
	// cluster's feature level was too low to store these fields.
	Fence   uint64
	Attempt uint16 // 1 for the first holder, plus 1 for each takeover of the lock; 0 if unknown
	Owner   []byte // begins with a prefix that says whether the client chose the owner; see OwnerPrefixBytes
	Earlier Holder // the holder from whom the lock was last taken over

	// Omitted is not nil if Headers, Body and the fields of the lock have not been loaded yet. See [Records.Peek].
	Omitted *Omitted
}

// A completed record is encoded as
//
//	size u32 · created i64 · expires i64 · tenant u32 · status u16 · len(scope) u8 · has lock u8 ·
//	len(key) u16 · len(fingerprint) u16 · len(headers) u16 · len(body) u32 · scope · key · fingerprint · headers · body
//
// in rows and in snapshots. Empty headers take no bytes. The byte "has lock" says which optional parts the record has:
//
//   - If it is 1, the body is followed by fence u64 · attempt u16 · owner.
//   - If it is withEarlier, the body is followed by the same fields, with the earlier holder before the owner.
//   - If the bit duringDeletion is also set, the fingerprint is followed by deletion i64.
const recordHeaderBytes = 4 + 8 + 8 + 4 + 2 + 1 + 1 + 2 + 2 + 2 + 4

// recordLockBytes is the size of a record's lock without its owner.
const recordLockBytes = 8 + 2

// withEarlier is the value of "has lock" for a record whose lock was taken over from a known holder.
const withEarlier = 2

// duringDeletion is the bit in the byte "has lock" that marks a record whose field DuringDeletion is set. That field takes
// recordDeletionBytes bytes.
const duringDeletion, recordDeletionBytes = 0x80, 8

// emptyHeaders are returned for a record without headers.
var emptyHeaders = []byte("{}")

// encodedRecord is a record in the format that the comment on recordHeaderBytes describes.
type encodedRecord []byte

func (r encodedRecord) createdAtMs() int64 { return int64(binary.LittleEndian.Uint64(r[4:])) }

func (r encodedRecord) expiresAtMs() int64 { return int64(binary.LittleEndian.Uint64(r[12:])) }

func (r encodedRecord) tenant() uint32 { return binary.LittleEndian.Uint32(r[20:]) }

func (r encodedRecord) hasLock() byte { return r[27] &^ duringDeletion }

func (r encodedRecord) deletionBytes() int {
	if r[27]&duringDeletion == 0 {
		return 0
	}
	return recordDeletionBytes
}

// lens returns the lengths of the variable parts.
func (r encodedRecord) lens() (scope, key, fingerprint, headers, body int) {
	le := binary.LittleEndian
	return int(r[26]), int(le.Uint16(r[28:])), int(le.Uint16(r[30:])), int(le.Uint16(r[32:])), int(le.Uint32(r[34:]))
}

// appendStoreKey appends the record's store key.
func (r encodedRecord) appendStoreKey(b []byte) []byte {
	scope, key, _, _, _ := r.lens()
	at := []byte(r[recordHeaderBytes:])
	return AppendKey(b, TenantID(r.tenant()), at[:scope], at[scope:scope+key])
}

// headBytes returns the number of bytes in r that come before the saved response's headers.
func (r encodedRecord) headBytes() int {
	scope, key, fingerprint, _, _ := r.lens()
	return recordHeaderBytes + scope + key + fingerprint + r.deletionBytes()
}

// contentBytes is the length of headers and body.
func (r encodedRecord) contentBytes() int {
	_, _, _, headers, body := r.lens()
	return headers + body
}

// decode fills in rec, whose byte slices alias r.
func (r encodedRecord) decode(rec *Record) {
	rec.Omitted = nil
	r.decodeHead(rec)
	r.decodeContent(rec)
}

func (r encodedRecord) decodeHead(rec *Record) {
	scope, key, fingerprint, _, _ := r.lens()
	rec.Status = binary.LittleEndian.Uint16(r[24:])
	rec.CreatedAtMs = r.createdAtMs()
	rec.ExpiresAtMs = r.expiresAtMs()
	rec.Fingerprint = string(r[recordHeaderBytes+scope+key:][:fingerprint])
	rec.DuringDeletion = 0
	if r.deletionBytes() > 0 {
		rec.DuringDeletion = int64(binary.LittleEndian.Uint64(r[r.headBytes()-recordDeletionBytes:]))
	}
}

func (r encodedRecord) decodeContent(rec *Record) {
	_, _, _, headers, body := r.lens()
	at := r[r.headBytes():]
	rec.Headers = at[:headers:headers]
	if headers == 0 {
		rec.Headers = emptyHeaders
	}
	at = at[headers:]
	rec.Body = at[:body:body]
	at = at[body:]

	rec.Fence = 0
	rec.Attempt = 0
	rec.Owner = nil
	rec.Earlier = ""
	if len(at) == 0 { // the record has no lock
		return
	}
	rec.Fence = binary.LittleEndian.Uint64(at)
	rec.Attempt = binary.LittleEndian.Uint16(at[8:])
	at = at[recordLockBytes:]
	if r.hasLock() == withEarlier {
		rec.Earlier, at = cutHolder(at)
	}
	rec.Owner = at[:len(at):len(at)]
}

// ValidRecord reports whether b, which was read from a snapshot, is exactly one record within the limits. A record with a lock is
// valid only if withLock is true.
func ValidRecord(b []byte, withLock bool) bool {
	r := encodedRecord(b)
	if len(r) < recordHeaderBytes || int(binary.LittleEndian.Uint32(r)) != len(r) || !r.validHeader() {
		return false
	}

	lockStart := r.headBytes() + r.contentBytes()
	if lockStart > len(r) {
		return false
	}
	if r.hasLock() == 0 {
		return lockStart == len(r)
	}
	return withLock && validLock(r[lockStart:], r.hasLock())
}

// validHeader reports whether the fields of the header are within their limits.
func (r encodedRecord) validHeader() bool {
	scope, key, fingerprint, headers, body := r.lens()
	status := binary.LittleEndian.Uint16(r[24:])
	validSizes := fingerprint <= MaxFingerprintBytes && headers <= MaxHeadersBytes && inRange(body, 1, MaxBodyBytes)
	validTimes := inRange(r.createdAtMs(), 0, MaxInstantMs) && inRange(r.expiresAtMs(), 0, MaxInstantMs)
	return validID(TenantID(r.tenant()), scope, key) && validSizes && validTimes && inRange(status, MinStatus, MaxStatus)
}

// validLock reports whether b, the bytes after a record's body, is a lock of the form that hasLock names.
func validLock(b []byte, hasLock byte) bool {
	if len(b) <= recordLockBytes {
		return false
	}
	owner := b[recordLockBytes:]
	switch hasLock {
	case 1:
	case withEarlier:
		if int(owner[0]) >= len(owner) {
			return false
		}
		var earlier Holder
		earlier, owner = cutHolder(owner)
		if !earlier.Valid() {
			return false
		}
	default:
		return false
	}
	return inRange(len(owner), 1, OwnerPrefixBytes+MaxOwnerBytes)
}

// HasEarlierHolder reports whether a valid record names the holder from whom its lock was taken over.
func HasEarlierHolder(b []byte) bool { return encodedRecord(b).hasLock() == withEarlier }

// HasDeletion reports whether a valid record was saved during a deletion.
func HasDeletion(b []byte) bool { return encodedRecord(b).deletionBytes() > 0 }

// encodeRecord encodes the record with that store key.
func encodeRecord(key []byte, rec *Record) encodedRecord {
	le := binary.LittleEndian
	headers := rec.Headers
	if string(headers) == string(emptyHeaders) {
		headers = nil
	}
	size := recordHeaderBytes + len(key) - storeKeyHeaderBytes + len(rec.Fingerprint) + len(headers) + len(rec.Body)
	var hasLock byte
	if rec.Fence != 0 {
		size += recordLockBytes + rec.Earlier.size() + len(rec.Owner)
		hasLock = 1
		if rec.Earlier != "" {
			hasLock = withEarlier
		}
	}
	if rec.DuringDeletion != 0 {
		size += recordDeletionBytes
		hasLock |= duringDeletion
	}
	b := le.AppendUint32(make([]byte, 0, size), uint32(size))
	b = le.AppendUint64(b, uint64(rec.CreatedAtMs))
	b = le.AppendUint64(b, uint64(rec.ExpiresAtMs))
	b = append(b, key[:4]...)
	b = le.AppendUint16(b, rec.Status)
	b = append(b, key[4], hasLock)
	b = le.AppendUint16(b, uint16(len(key)-storeKeyHeaderBytes-int(key[4])))
	b = le.AppendUint16(b, uint16(len(rec.Fingerprint)))
	b = le.AppendUint16(b, uint16(len(headers)))
	b = le.AppendUint32(b, uint32(len(rec.Body)))
	b = append(b, key[storeKeyHeaderBytes:]...)
	b = append(b, rec.Fingerprint...)
	if rec.DuringDeletion != 0 {
		b = le.AppendUint64(b, uint64(rec.DuringDeletion))
	}
	b = append(b, headers...)
	b = append(b, rec.Body...)
	if rec.Fence != 0 {
		b = le.AppendUint64(b, rec.Fence)
		b = le.AppendUint16(b, rec.Attempt)
		b = rec.Earlier.appendTo(b)
		b = append(b, rec.Owner...)
	}
	return b
}
