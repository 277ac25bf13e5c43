package input

import "unicode"

// IsControl reports whether a character affects the text around it, and so must be escaped for display: a control
// character, a line or paragraph separator, or a bidirectional embedding, override or isolate. Joiners and directional marks
// do not count, because they are part of words and emoji.
func IsControl(r rune) bool {
	separatorOrOverride := r >= '\u2028' && r <= '\u202e'
	isolate := r >= '\u2066' && r <= '\u2069'
	return unicode.IsControl(r) || separatorOrOverride || isolate
}
