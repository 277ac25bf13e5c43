package wrapper

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// These are the constants of feature level 1. That format has been released and is fixed, so they must stay the same when
// package fsm changes.
const (
	sectionState   = 1
	sectionTenants = 2
	sectionKeys    = 3
	sectionLocks   = 5
	sectionRecords = 6
	sectionMembers = 7
	lastSection    = 14

	maxTenants       = 10_000
	maxKeysPerTenant = 100
	maxMembers       = 64
)

// The variables `lock` and `result` are an encoded lock and an encoded completed record. Both belong to tenant 1, and have
// the scope "s" and the key "k". writePlaceholder writes each of them many times. The duplicates do no harm: only a restore
// would notice them, and the placeholder state is never restored.
var (
	lock = encode("\x01\x00\x00\x00\x01sk", make([]byte, 16), uint64(0), "o", "", int64(0), int64(0), int64(0), int64(1), int64(0))

	result = encode(
		[]byte{41, 0, 0, 0},                        // size
		make([]byte, 16),                           // the times of creation and expiry
		[]byte{1, 0, 0, 0, 200, 0},                 // tenant 1, status 200
		[]byte{1, 0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0}, // the lengths of scope, lock, key, fingerprint, headers and body
		[]byte("sk0"),                              // scope, key, body
	)
)

// writePlaceholder writes a dummy state that has as many tenants, API keys, members, locks and completed records as the
// summary s counts. The state contains none of their real data.
func writePlaceholder(w *snapshot.Writer, s fsm.Summary) error {
	const zero, no = int64(0), uint64(0) // `zero` encodes a signed 0, and `no` encodes false
	tenants := min(s.Tenants, maxTenants)
	parts := map[snapshot.SectionID]struct {
		count  int
		record func(i int) []byte
	}{
		sectionState: {1, func(int) []byte {
			const digest, level, sources, events = uint64(0), uint64(1), uint64(0), uint64(0)
			const clusterID, version = "", ""
			return encode(s.ClockMs, zero, s.Index, s.Term, s.Epoch, s.Grants, digest, clusterID, make([]byte, 32),
				level, version, sources, events, no)
		}},
		sectionTenants: {tenants, func(i int) []byte {
			return encode(uint64(i+1), "ten_"+strconv.Itoa(i), "t"+strconv.Itoa(i), "", zero, zero, "", no, []byte{0}, "")
		}},
		sectionKeys: {min(s.Keys, tenants*maxKeysPerTenant), func(i int) []byte {
			hash := binary.LittleEndian.AppendUint64(make([]byte, 24), uint64(i))
			return encode(uint64(1+i%tenants), strconv.Itoa(i), "", hash, "", zero, zero, uint64(0), zero, zero)
		}},
		sectionLocks:   {s.Locks, func(int) []byte { return lock }},
		sectionRecords: {s.Records, func(int) []byte { return result }},
		sectionMembers: {min(s.Members, maxMembers), func(i int) []byte { return encode(strconv.Itoa(i), "", no, zero, zero) }},
	}
	for id := snapshot.SectionID(sectionState); id <= lastSection; id++ {
		if err := w.Begin(id, 1); err != nil {
			return err
		}
		part := parts[id]
		for i := range part.count {
			if err := w.Append(part.record(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// encode joins the fields of a record. A string gets its length in front, and bytes stay as they are.
func encode(fields ...any) (b []byte) {
	for _, field := range fields {
		switch v := field.(type) {
		case uint64:
			b = binary.AppendUvarint(b, v)
		case int64:
			b = binary.AppendVarint(b, v)
		case string:
			b = append(binary.AppendUvarint(b, uint64(len(v))), v...)
		case []byte:
			b = append(b, v...)
		default:
			panic(fmt.Sprintf("a field of type %T", field))
		}
	}
	return b
}
