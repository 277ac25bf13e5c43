package redact

import (
	"regexp"
	"slices"
)

// namedValue finds names with a value in free text: password=…, "password": …, 'password' => …, <password>….
var namedValue = regexp.MustCompile(`([\w-]+)(?:["'\\]|&quot;|&#34;)*\s*[:=>]`)

// quotedObject finds the beginning of a JSON object, even if it is escaped for HTML or for a string, or printed by Python.
var quotedObject = regexp.MustCompile(`\{(?:\s|\\[nrt]?)*(?:["']|&quot;|&#)`)

// jsonString finds the strings of valid JSON.
var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// Text redacts a body of any format, such as an error message. JSON is redacted field by field. Text that is not JSON is
// replaced as a whole if it contains a sensitive value or name. It is also replaced if it contains the text of a JSON
// object, because the sensitive fields of an object cannot be found without parsing it. The same two rules apply to each
// string inside JSON.
func Text(text string) string {
	if out, err := redactJSON([]byte(text), 0); err == nil {
		return string(jsonString.ReplaceAllFunc(out, func(raw []byte) []byte {
			if quotesFields(unquote(raw)) {
				return quotedRedacted
			}
			return raw
		}))
	}
	if quotesFields(text) {
		return Redacted
	}
	return redactText(text, 0)
}

// quotesFields reports whether text contains the beginning of a JSON object, or a value with a sensitive name.
func quotesFields(text string) bool {
	if quotedObject.MatchString(text) {
		return true
	}
	return slices.ContainsFunc(namedValue.FindAllStringSubmatch(text, -1), func(found []string) bool {
		return parseLabel(found[1]).rule() == everything
	})
}
