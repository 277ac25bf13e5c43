package webhook

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"math"
	"slices"
	"strings"
	"time"
)

// Mismatch says which part of a rejected request does not fit a generic source's option hmac. It is one of a fixed set of
// codes, so it holds no part of the request. Show it to the source's owner, but never to the sender.
//
// Nodes send these codes to each other, so a released code must keep its meaning.
type Mismatch string

const (
	// FormFits means that the request has the form that the options describe. The mistake is then in something that only
	// the signature's value depends on.
	FormFits Mismatch = "form_fits"

	hmacMissing            Mismatch = "hmac_missing"
	headerMissing          Mismatch = "header_missing"
	headerUnreadable       Mismatch = "header_unreadable"
	prefixMissing          Mismatch = "prefix_missing"
	prefixWrong            Mismatch = "prefix_wrong"
	prefixUnexpected       Mismatch = "prefix_unexpected"
	labelMissing           Mismatch = "label_missing"
	labelWrong             Mismatch = "label_wrong"
	labelUnexpected        Mismatch = "label_unexpected"
	separatorWrong         Mismatch = "separator_wrong"
	encodingIsHex          Mismatch = "encoding_hex"
	encodingIsBase64       Mismatch = "encoding_base64"
	hashIsSHA1             Mismatch = "hash_sha1"
	hashIsSHA256           Mismatch = "hash_sha256"
	hashIsSHA512           Mismatch = "hash_sha512"
	idHeaderMissing        Mismatch = "id_header_missing"
	timestampHeaderMissing Mismatch = "timestamp_header_missing"
	timestampLabelWrong    Mismatch = "timestamp_label_wrong"
	timestampIsUnix        Mismatch = "timestamp_unix"
	timestampIsUnixMs      Mismatch = "timestamp_unix_ms"
	timestampIsRFC3339     Mismatch = "timestamp_rfc3339"
	timestampUnreadable    Mismatch = "timestamp_unreadable"
)

// mismatchAdvice has the option to check, and the explanation, for each Mismatch.
var mismatchAdvice = map[Mismatch]struct{ option, text string }{
	FormFits: {"", "the signature matches no secret, although it has the expected form; check the secret, hmac.key and hmac.signed"},

	hmacMissing:   {"hmac", "the header X-Syllecta-Signature is missing; if the sender uses another header, set the option hmac or token"},
	headerMissing: {"hmac.header", "the signature header is missing; check its name in hmac.header, and that the sender has the secret"},
	headerUnreadable: {"hmac.header",
		"the signature header does not contain one SHA-1, SHA-256 or SHA-512 HMAC in hex or base64; check hmac.header, " +
			"or use a token in the URL if the sender signs in another way"},

	prefixMissing: {"hmac.prefix",
		"other text precedes the signature; set hmac.prefix to that text, or hmac.label if the header can be a list; " +
			"if the text varies and is not a list, use a token in the URL"},
	prefixWrong:      {"hmac.prefix", "the text before the signature differs from the configured prefix; check hmac.prefix"},
	prefixUnexpected: {"hmac.prefix", "the signature has no prefix; remove hmac.prefix"},

	labelMissing:    {"hmac.label", "the signature header is a list of labeled values; set hmac.label to the signature's label, without hmac.prefix"},
	labelWrong:      {"hmac.label", "no signature in the header has the configured label; check hmac.label"},
	labelUnexpected: {"hmac.label", "the signature header is not a list of labeled values; remove hmac.label, and set hmac.prefix if needed"},
	separatorWrong:  {"hmac.separator", "the values in the signature header have a different separator; check hmac.separator, including any space"},

	encodingIsHex:    {"hmac.encoding", "the signature is hexadecimal; set hmac.encoding to hex"},
	encodingIsBase64: {"hmac.encoding", "the signature is in base64; set hmac.encoding to base64"},
	hashIsSHA1:       {"hmac.hash", "the signature has the length of SHA-1; set hmac.hash to sha1"},
	hashIsSHA256:     {"hmac.hash", "the signature has the length of SHA-256; set hmac.hash to sha256"},
	hashIsSHA512:     {"hmac.hash", "the signature has the length of SHA-512; set hmac.hash to sha512"},

	idHeaderMissing:        {"hmac.idHeader", "the header with the signed ID is missing; check its name in hmac.idHeader"},
	timestampHeaderMissing: {"hmac.timestampHeader", "the timestamp header is missing; check its name in hmac.timestampHeader"},
	timestampLabelWrong:    {"hmac.timestampLabel", "the signature header needs exactly one timestamp with the configured label; check hmac.timestampLabel"},
	timestampIsUnix:        {"hmac.timestampFormat", "the timestamp is in seconds; set hmac.timestampFormat to unix"},
	timestampIsUnixMs:      {"hmac.timestampFormat", "the timestamp is in milliseconds; set hmac.timestampFormat to unix-ms"},
	timestampIsRFC3339:     {"hmac.timestampFormat", "the timestamp is an RFC 3339 date; set hmac.timestampFormat to rfc3339"},
	timestampUnreadable: {"hmac.timestampFormat",
		"the timestamp cannot be read; check hmac.timestampFormat, and hmac.timestampHeader or hmac.timestampLabel"},
}

// Advice returns the option to check, such as "hmac.prefix", and an explanation for the source's owner. Both are "" for an
// empty Mismatch, and for a code that only a later release knows.
func (m Mismatch) Advice() (option, text string) {
	advice := mismatchAdvice[m]
	return advice.option, advice.text
}

// LooksSigned reports whether a request carries anything that looks like a provider's signature, valid or not. Requests from
// vulnerability scanners carry nothing like that. The answer proves nothing about the sender, and only helps to explain why
// the request was refused.
func LooksSigned(s Source, r Request) bool {
	for name := range r.Header {
		name = strings.ToLower(name)
		namesSignature := strings.Contains(name, "signature") || strings.Contains(name, "hmac") || strings.HasSuffix(name, "-sig")
		if namesSignature || name == "x-gitlab-token" {
			return true
		}
	}
	switch t := s.token(); {
	case t != nil:
		return r.has(t.header()) || t.sent(r) != nil
	case s.Provider == "mailgun":
		return bytes.Contains(r.Body, []byte(`"signature"`))
	case s.Provider == "msgraph":
		return bytes.Contains(r.Body, []byte(`"clientState"`))
	case s.Provider == "meta":
		return r.queryValues("hub.verify_token") != nil
	case s.HMAC != nil:
		return r.header(s.HMAC.Header) != ""
	case s.Provider == "adyen":
		return bytes.Contains(r.Body, []byte("hmacSignature"))
	default:
		return s.Provider == "braintree" && bytes.Contains(r.Body, []byte("bt_signature"))
	}
}

// Outdated reports whether a request that failed with ErrInvalidSignature failed only because its timestamp is outside the
// tolerance. Such a request is correctly signed with one of the source's secrets. Show the answer to the source's owner, but
// never to the sender.
func Outdated(s Source, r Request) bool {
	p := lookup[s.Provider]
	if p.Tolerance == 0 && s.Tolerance == 0 { // no timestamp was checked
		return false
	}
	s.Secrets = s.spellings(p)
	s.Tolerance = math.MaxInt64
	_, err := p.verify(s, r)
	return err == nil
}

// MismatchOf compares the form of a request with the source's option hmac, and returns the first difference. It does not use
// the source's secrets. It returns "" for a source that the option does not apply to, and for a request that only opens the URL.
func MismatchOf(s Source, r Request) Mismatch {
	merelyOpensURL := len(r.Body) == 0 && !LooksSigned(s, r)
	if s.Provider != "generic" || s.Token != nil || merelyOpensURL {
		return ""
	}
	if s.HMAC == nil {
		if r.has(genericScheme.header) {
			return ""
		}
		return hmacMissing
	}
	c, err := s.HMAC.scheme()
	if err != nil {
		return ""
	}
	if m := c.signatureMismatch(r); m != FormFits {
		return m
	}
	return c.signedValuesMismatch(r)
}

// signatureMismatch checks the header that contains the signature.
func (c *scheme) signatureMismatch(r Request) Mismatch {
	header := r.header(c.header)
	switch {
	case !r.has(c.header):
		return headerMissing
	case header == "" || len(header) > maxSignatureBytes:
		return headerUnreadable
	case c.list != nil:
		return c.listMismatch(header)
	default:
		return c.singleMismatch(header)
	}
}

// singleMismatch checks a header that should contain the prefix and one signature.
func (c *scheme) singleMismatch(header string) Mismatch {
	if text, found := strings.CutPrefix(header, c.prefix); found && isDigest(text) {
		return c.digestMismatch([]string{text})
	}
	items := splitLoosely(header)
	switch {
	case isDigest(header):
		return prefixUnexpected
	case len(items) > 1 && slices.ContainsFunc(items, isLabeledDigest):
		return labelMissing
	case !endsWithDigest(header) || countFunc(items, endsWithDigest) > 1:
		return headerUnreadable
	case c.prefix == "":
		return prefixMissing
	default:
		return prefixWrong
	}
}

// listMismatch checks a header that should be a list of labeled values.
func (c *scheme) listMismatch(header string) Mismatch {
	if texts, _, ok := c.list.parse(header); ok && slices.ContainsFunc(texts, isDigest) {
		return c.digestMismatch(texts)
	}

	// If the labels are right when any usual separator is allowed, only the configured separator can be wrong.
	items := splitLoosely(header)
	isSignature := func(item string) bool {
		text, found := strings.CutPrefix(item, c.list.signature+c.list.assign)
		return found && isDigest(text)
	}
	isTimestamp := func(item string) bool { return strings.HasPrefix(item, c.list.timestamp+c.list.assign) }
	isList := slices.ContainsFunc(items, isLabeledDigest)
	switch {
	case !isList && endsWithDigest(header):
		return labelUnexpected
	case !isList || len(items) > maxSignatures+1:
		return headerUnreadable
	case !slices.ContainsFunc(items, isSignature):
		return labelWrong
	case c.list.timestamp != "" && countFunc(items, isTimestamp) != 1:
		return timestampLabelWrong
	default:
		return separatorWrong
	}
}

// digestMismatch checks the encoding and length of the signatures. At least one of the texts must satisfy isDigest.
func (c *scheme) digestMismatch(texts []string) Mismatch {
	if len(decodeAll(texts, c.encoding, c.hash().Size())) > 0 {
		return FormFits
	}
	form, _ := formOfDigest(texts[slices.IndexFunc(texts, isDigest)])
	if form.encoding != c.encoding {
		return form.ifEncodingDiffers
	}
	return form.ifHashDiffers
}

// signedValuesMismatch checks the id and the timestamp that the signature covers.
func (c *scheme) signedValuesMismatch(r Request) Mismatch {
	switch {
	case c.idHeader != "" && r.header(c.idHeader) == "":
		return idHeaderMissing
	case c.atHeader != "" && r.header(c.atHeader) == "":
		return timestampHeaderMissing
	case !c.timed():
		return FormFits
	}
	_, values, _ := c.parse(r)
	return c.timestampMismatch(values.timestamp, r.ReceivedAt)
}

// plausibleAge tells the formats of timestamps apart. Seconds are also valid as milliseconds, but are then off by decades.
const plausibleAge = 365 * 24 * time.Hour

var timestampMismatches = map[timestampFormat]Mismatch{
	unixSeconds: timestampIsUnix, unixMillis: timestampIsUnixMs, rfc3339: timestampIsRFC3339,
}

// timestampMismatch checks the format of a timestamp. A timestamp that is merely too old has the right form.
func (c *scheme) timestampMismatch(text string, receivedAt time.Time) Mismatch {
	if fresh(text, c.atFormat, receivedAt, plausibleAge) {
		return FormFits
	}
	for format, mismatch := range timestampMismatches { // at most one format gives a plausible time
		if fresh(text, format, receivedAt, plausibleAge) {
			return mismatch
		}
	}
	if _, ok := c.atFormat.parse(text); !ok {
		return timestampUnreadable
	}
	return FormFits
}

// The code below recognizes signatures by their appearance alone, whatever a source's options say. It only serves to explain
// a rejection. Verification never uses it.

// digestForm is a combination of hmac.encoding and hmac.hash.
type digestForm struct {
	encoding                         *encoding
	size                             int
	ifEncodingDiffers, ifHashDiffers Mismatch
}

// digestForms lists all combinations. Their texts differ in length, so a text has at most one form.
var digestForms = []digestForm{
	{hexText, sha1.Size, encodingIsHex, hashIsSHA1},
	{hexText, sha256.Size, encodingIsHex, hashIsSHA256},
	{hexText, sha512.Size, encodingIsHex, hashIsSHA512},
	{base64Text, sha1.Size, encodingIsBase64, hashIsSHA1},
	{base64Text, sha256.Size, encodingIsBase64, hashIsSHA256},
	{base64Text, sha512.Size, encodingIsBase64, hashIsSHA512},
}

func formOfDigest(text string) (digestForm, bool) {
	for _, form := range digestForms {
		decoded := decodeAll([]string{text}, form.encoding, form.size)
		// The base64 of a hexadecimal SHA-256 has the length of a SHA-512, but no option fits it.
		if len(decoded) > 0 && bytes.ContainsFunc(decoded[0], outsideHex) {
			return form, true
		}
	}
	return digestForm{}, false
}

// isDigest reports whether some values of hmac.encoding and hmac.hash fit a text.
func isDigest(text string) bool {
	_, ok := formOfDigest(text)
	return ok
}

// isLabeledDigest reports whether an item of a list looks like "v1=4a5a…".
func isLabeledDigest(item string) bool {
	_, value, _ := strings.Cut(item, "=")
	return isDigest(value)
}

// base64Digits includes the hexadecimal digits.
const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

// endsWithDigest reports whether the last word of a text is a digest, as in "sha256=4a5a…". It takes the whole word, so that
// a digest of an unsupported length is not mistaken for a shorter one with a prefix.
func endsWithDigest(text string) bool {
	before := strings.TrimRight(strings.TrimRight(text, "="), base64Digits)
	return isDigest(text[len(before):])
}

// splitLoosely splits a header at all the characters that senders use as separators.
func splitLoosely(header string) []string {
	return strings.FieldsFunc(header, func(r rune) bool { return strings.ContainsRune(",;|& \t", r) })
}

func countFunc(items []string, matches func(string) bool) (n int) {
	for _, item := range items {
		if matches(item) {
			n++
		}
	}
	return n
}
