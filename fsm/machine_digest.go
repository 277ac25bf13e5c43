package fsm

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// chainDigest adds a command and its Result to the digest, which is a rolling hash of all applied commands. The digest does not
// depend on how commands are grouped into entries.
//
// The encoding in this file must never change. Nodes of different releases compare their digests, and a node whose digest
// differs stops.
func chainDigest(previous uint64, clockMs int64, frame []byte, r *Result) uint64 {
	le := binary.LittleEndian
	b := make([]byte, 0, 160)
	b = le.AppendUint64(b, previous)
	b = le.AppendUint64(b, uint64(clockMs))
	b = le.AppendUint64(b, xxhash.Sum64(frame))
	b = append(b, byte(r.Outcome))
	b = appendBool(b, r.Reentered)
	b = appendBool(b, r.Existed)
	b = append(b, r.Token[:]...)
	b = le.AppendUint64(b, r.Fence)
	b = le.AppendUint64(b, uint64(r.LeaseEndMs))
	b = le.AppendUint64(b, uint64(r.ExpiresAtMs))
	b = le.AppendUint64(b, uint64(r.Record.CreatedAtMs))
	b = le.AppendUint64(b, uint64(r.Record.ExpiresAtMs))
	if r.Outcome == Cached {
		// The claim returns a saved response, which may have been written long ago. If this node's copy was damaged since
		// then, hashing it makes the digest differ from that of the other nodes.
		b = le.AppendUint16(b, r.Record.Status)
		b = le.AppendUint64(b, xxhash.Sum64(r.Record.Headers))
		b = le.AppendUint64(b, xxhash.Sum64(r.Record.Body))
		b = le.AppendUint64(b, xxhash.Sum64String(r.Record.Fingerprint))
	}
	if r.Event != nil {
		b = digestEvent(b, r.Event)
	}
	if r.Count != 0 {
		b = le.AppendUint64(b, uint64(r.Count))
	}
	return xxhash.Sum64(b)
}

// digestEvent appends the fields that events have at feature level 1. It shares no code with Event.fields, which encodes
// events for snapshots, because that format may change and this one must not.
func digestEvent(b []byte, e *Event) []byte {
	b = binary.AppendUvarint(b, uint64(e.Tenant))
	b = binary.AppendUvarint(b, e.ID.Seq)
	b = binary.AppendUvarint(b, e.ID.Nonce)
	b = binary.AppendUvarint(b, uint64(e.Source))
	for _, text := range []string{e.Provider, e.SourceName, e.ProviderID, e.RawType, e.Type} {
		b = appendString(b, text)
	}
	b = binary.AppendVarint(b, e.OccurredAtMs)
	b = binary.AppendVarint(b, e.ReceivedAtMs)
	b = appendBool(b, e.Synthetic)
	b = appendString(b, e.Detail)
	b = append(b, byte(e.Status), byte(e.Form))
	b = appendString(b, e.Payload)
	b = append(b, e.BodyHash[:]...)
	b = appendBool(b, e.Mismatch)
	b = binary.AppendVarint(b, e.NextAtMs)
	b = binary.AppendUvarint(b, uint64(e.Attempts))
	b = binary.AppendUvarint(b, uint64(e.ScheduleAttempts))
	b = binary.AppendUvarint(b, uint64(len(e.Kept)))
	for i := range e.Kept {
		a := &e.Kept[i]
		b = binary.AppendVarint(b, a.StartedAtMs)
		b = binary.AppendVarint(b, a.LatencyMs)
		b = binary.AppendUvarint(b, uint64(a.StatusCode))
		b = appendString(b, a.Error)
		b = appendString(b, a.Replay)
		b = appendString(b, a.Answer)
	}
	b = appendString(b, e.Replay)
	b = binary.AppendUvarint(b, uint64(e.Replays))
	b = binary.AppendUvarint(b, e.Duplicates)
	b = binary.AppendUvarint(b, uint64(len(e.KeptDuplicates)))
	for i, ms := range e.KeptDuplicates {
		b = binary.AppendVarint(b, ms)
		b = binary.AppendUvarint(b, e.duplicateNonces[i])
	}
	b = binary.AppendVarint(b, e.EndedAtMs)
	b = binary.AppendVarint(b, e.SweepAtMs)
	return appendBool(b, e.Expiring)
}
