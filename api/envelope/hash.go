package envelope

import "encoding/binary"

const hashLabel = "syllecta hash"

// Hash returns a keyed hash of a text. Equal texts have equal hashes for the same purpose. Without the data key, nobody can
// check a guess of the text against its hash.
func (d *DataKey) Hash(purpose, text string) uint64 {
	return binary.BigEndian.Uint64(d.messageKey(nil, associated(hashLabel, 1, d.binding, purpose, text)))
}
