package fsm

import "strings"

// mismatch reports whether a client's fingerprint differs from the recorded one. An empty fingerprint matches every other
// fingerprint.
//
// With allowSuffix, a fingerprint also matches itself with a suffix. Clients up to 0.16.0 append a random suffix to the
// fingerprint of an at-most-once claim, and stored locks and results keep it. Those clients rely on the mismatch to block their
// lapsed locks. So callers allow the suffix only where a match cannot lead to an unprotected takeover.
func mismatch[T string | []byte](recorded string, given T, allowSuffix bool) bool {
	if recorded == "" || len(given) == 0 || recorded == string(given) {
		return false
	}
	if !allowSuffix {
		return true
	}
	return !isSuffixed(recorded, string(given)) && !isSuffixed(string(given), recorded)
}

// isSuffixed reports whether long is short with a suffix. A suffix alone stands for the empty fingerprint, and so matches every
// fingerprint without a suffix. Two different suffixes never match, because those clients need the mismatch to reconcile.
func isSuffixed(long, short string) bool {
	base, found := cutSuffix(long)
	if !found {
		return false
	}
	if base != "" {
		return base == short
	}
	_, shortHasSuffix := cutSuffix(short)
	return !shortHasSuffix
}

// suffixDigits is the number of lowercase hexadecimal digits that follow the "#" of a suffix.
const suffixDigits = 16

func cutSuffix(fingerprint string) (base string, found bool) {
	i := len(fingerprint) - suffixDigits - 1
	if i < 0 || fingerprint[i] != '#' {
		return fingerprint, false
	}
	if strings.TrimLeft(fingerprint[i+1:], "0123456789abcdef") != "" {
		return fingerprint, false
	}
	return fingerprint[:i], true
}
