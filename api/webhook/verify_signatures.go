package webhook

import "strings"

const (
	// maxSignatures limits the signatures of one request, including those of unknown schemes.
	maxSignatures = 16
	// maxSignatureBytes limits a header with signatures.
	maxSignatureBytes = 4 << 10
)

// list is the format of a header with labelled values, such as "t=1700000000,v1=4a5a…,v1=9b1c…".
type list struct {
	separator string // between the values
	assign    string // between a label and its value
	signature string // the label of a signature
	timestamp string // the label of the timestamp; "" if it comes elsewhere
}

// parse returns the encoded signatures and the timestamp in a header. It ignores values with unknown labels, which belong to
// other schemes. ok is false if the header is too long. If the format includes a timestamp, ok is also false unless the
// header has exactly one timestamp.
func (l *list) parse(header string) (signatures []string, timestamp string, ok bool) {
	if len(header) > maxSignatureBytes || strings.Count(header, l.separator) > maxSignatures {
		return nil, "", false
	}
	timestamps := 0
	for item := range strings.SplitSeq(header, l.separator) {
		label, value, found := strings.Cut(item, l.assign)
		switch {
		case !found:
		case label == l.signature:
			signatures = append(signatures, value)
		case l.timestamp != "" && label == l.timestamp:
			timestamp = value
			timestamps++
		}
	}
	return signatures, timestamp, l.timestamp == "" || timestamps == 1
}

// decodeAll decodes the well-formed signatures. It skips malformed ones, so that they cannot cause a request with a valid
// signature to be refused.
func decodeAll(texts []string, enc *encoding, size int) [][]byte {
	var decoded [][]byte
	for _, text := range texts {
		if b, err := enc.decode(text); err == nil && len(b) == size && len(text) == len(enc.encode(b)) {
			decoded = append(decoded, b)
		}
	}
	return decoded
}
