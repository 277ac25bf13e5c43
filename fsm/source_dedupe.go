package fsm

// Dedupe selects how a source recognises duplicates. The state machine only stores the setting; the API's adapters for the
// providers apply it. Values other than DedupeUnset need Level6, and are part of the log and snapshot formats.
type Dedupe uint8

const (
	// DedupeUnset is the setting of sources that were created below Level6.
	DedupeUnset Dedupe = iota
	// DedupeAuto relies on an event's id only to the extent that the provider promises unique ids.
	DedupeAuto
	// DedupeID treats every id as unique, so a webhook with a known id is a duplicate.
	DedupeID
	// DedupeContent counts a webhook as a duplicate only if both its id and its content are equal.
	DedupeContent
	// DedupeOff makes an event of every request.
	DedupeOff
)

var dedupeNames = [...]string{"", "auto", "id", "content", "off"}

// String returns the name that the API uses; "" for DedupeUnset.
func (d Dedupe) String() string { return dedupeNames[d] }

// DedupeNamed is the inverse of String. It returns DedupeUnset for an unknown name.
func DedupeNamed(name string) Dedupe {
	for d, known := range dedupeNames {
		if name == known {
			return Dedupe(d)
		}
	}
	return DedupeUnset
}
