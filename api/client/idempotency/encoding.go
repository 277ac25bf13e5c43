package idempotency

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"io"
	"slices"
	"strconv"
	"strings"
)

// maxDecodedBytes limits the size of a saved body after decompression. The compressed body has at most 256 KiB.
const maxDecodedBytes = 16 << 20

// codings returns the elements of the header Content-Encoding or Accept-Encoding, without spaces and in lower case.
func codings(lines []string) []string {
	words := strings.Fields(strings.Join(lines, ","))
	text := strings.ToLower(strings.Join(words, ""))
	text = strings.ReplaceAll(text, "x-gzip", "gzip")
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// accepts reports whether Accept-Encoding allows a coding. If a request lacks that header, only the coding "identity" (no
// compression) is allowed. RFC 9110 would allow any coding in that case, but clients such as curl do not decompress a
// response unless they have sent the header.
func accepts(accepted []string, coding string) bool {
	if coding == "identity" {
		return true
	}
	for _, wanted := range []string{coding, "*"} {
		for _, element := range accepted {
			if name, weight, _ := strings.Cut(element, ";q="); name == wanted {
				q, err := strconv.ParseFloat(weight, 64)
				return err != nil || q > 0
			}
		}
	}
	return false
}

// decode undoes the codings, which are listed in the order in which they were applied.
func decode(body []byte, applied []string) (_ []byte, ok bool) {
	if len(body) == 0 {
		return nil, true
	}
	for _, coding := range slices.Backward(applied) {
		var plain io.Reader
		var err error
		switch coding {
		case "identity":
			continue
		case "gzip":
			plain, err = gzip.NewReader(bytes.NewReader(body))
		case "deflate":
			if plain, err = zlib.NewReader(bytes.NewReader(body)); err != nil { // some servers omit the zlib wrapper
				plain = flate.NewReader(bytes.NewReader(body))
				err = nil
			}
		default:
			return nil, false
		}
		if err == nil {
			body, err = io.ReadAll(io.LimitReader(plain, maxDecodedBytes+1))
		}
		if err != nil || len(body) > maxDecodedBytes {
			return nil, false
		}
	}
	return body, true
}
