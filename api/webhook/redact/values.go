package redact

import (
	"bytes"
	"encoding/base64"
	"iter"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// isSensitive reports whether a text contains something sensitive. It looks only at the text, not at the name of the field
// that holds it.
func isSensitive(text string) bool {
	return hasCard(text) || hasMailAddress(text) || isPhone(text) ||
		yieldsAny(credentialsIn(text)) || yieldsAny(basicsIn(text)) || yieldsAny(ibansIn(text))
}

func yieldsAny(spans iter.Seq[span]) bool {
	for range spans {
		return true
	}
	return false
}

// mailSymbols may occur before the @ of an email address.
const mailSymbols = ".!#$%&'*+/=?^_{|}~`\"-"

// mailAddress matches an address from the last character before its @. The @ may be encoded for a URL or for XML.
var mailAddress = regexp.MustCompile(`[\pL\pN` + mailSymbols + `](?:@|%40|&#64;|&#x40;)[\pL\pN](?:[\pL\pN-]*\.)+[\pL\pN-]{2,}`)

func mayHaveMailAddress(text string) bool {
	return strings.Contains(text, "@") || strings.Contains(text, "%40") || strings.Contains(text, "&#")
}

func hasMailAddress(text string) bool {
	return mayHaveMailAddress(text) && mailAddress.MatchString(text)
}

// mailAddressesIn yields the email addresses in a text. For an address in one of the fields, it yields that field, because
// the characters of an address include = and &.
func mailAddressesIn(text string, fields formFields) iter.Seq[span] {
	return func(yield func(span) bool) {
		if !mayHaveMailAddress(text) {
			return
		}
		previousEnd := 0
		for found := range matchesIn(text, mailAddress, 0) {
			address := span{previousEnd + mailAddressStart(text[previousEnd:found.start], text[found.start]), found.end}
			if field, ok := fields.around(found); ok {
				address = field.span
			}
			previousEnd = found.end
			if !yield(address) {
				return
			}
		}
	}
}

// mailAddressStart returns where an address begins, given the text before the last character of its local part, and the first
// byte of that character.
func mailAddressStart(before string, last byte) int {
	if opening := strings.LastIndexByte(before, '"'); last == '"' && opening >= 0 { // "ann lee"@example.com
		return opening
	}
	start := len(strings.TrimRightFunc(before, func(r rune) bool {
		return (r >= utf8.RuneSelf && !unicode.IsSpace(r)) || unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune(mailSymbols, r)
	}))
	return len(before) - len(strings.TrimLeft(before[start:], "\"'`")) // quotes around an address are not part of it
}

// credential is the documented format of a kind of credentials.
type credential struct {
	part string         // a substring of every credential of this kind, which is fast to search for
	form *regexp.Regexp // its group is the credential
}

// credentials lists the known formats. A match counts only if no letter or digit precedes it.
var credentials = func(forms [][2]string) (all []credential) {
	for _, f := range forms {
		all = append(all, credential{part: f[0], form: regexp.MustCompile(`(?:^|[^A-Za-z0-9])(` + f[1] + `)`)})
	}
	return all
}([][2]string{
	{"ck_", `ck_[A-Za-z0-9]{16,}`}, // Syllecta, WooCommerce
	{"kek_", `kek_[0-9a-f]{8}:[A-Za-z0-9+/]{16,}`},
	{"whsec_", `whsec_[A-Za-z0-9+/=_-]{8,}`}, // Standard Webhooks, Stripe
	{"k_live_", `[ersp]k_live_[A-Za-z0-9]{8,}`},
	{"k_test_", `[ersp]k_test_[A-Za-z0-9]{8,}`},
	{"_secret_", `[a-z]+_[A-Za-z0-9]+_secret_[A-Za-z0-9]{8,}`},
	{"shp", `shp(?:at|ca|pa|ss|ua|tka)_[A-Za-z0-9]{16,}`}, // Shopify
	{"gh", `gh[oprsu]_[A-Za-z0-9]{20,}`},
	{"github_pat_", `github_pat_[A-Za-z0-9_]{20,}`},
	{"glpat-", `glpat-[A-Za-z0-9_-]{16,}`},
	{"xox", `xox[a-z]-[A-Za-z0-9-]{8,}`}, // Slack
	{"xapp-", `xapp-[A-Za-z0-9-]{8,}`},
	{"hooks.slack.com", `hooks\.slack\.com/services/[A-Za-z0-9/]{8,}`},
	{"SG.", `SG\.[A-Za-z0-9_-]{16,}\.[A-Za-z0-9_-]{16,}`}, // SendGrid
	{"sq0", `sq0[a-z]{3}-[A-Za-z0-9_-]{16,}`},             // Square
	{"EAAA", `EAAA[A-Za-z0-9_-]{40,}`},
	{"access_token$", `access_token\$(?:production|sandbox)\$[A-Za-z0-9$]{8,}`}, // Braintree
	{"rzp_", `rzp_(?:live|test)_[A-Za-z0-9]{8,}`},                               // Razorpay
	{"pdl_", `pdl_[a-z]+_[A-Za-z0-9_]{16,}`},                                    // Paddle
	{"pat-", `pat-[a-z]{2}\d-[0-9a-f-]{16,}`},                                   // HubSpot
	{"IA", `A(?:KI|SI)A[A-Z0-9]{16}`},                                           // AWS
	{"AIza", `AIza[A-Za-z0-9_-]{30,}`},                                          // Google
	{"ya29.", `ya29\.[A-Za-z0-9_-]{16,}`},
	{"sk-", `sk-[A-Za-z0-9_-]{20,}`},
	{"npm_", `npm_[A-Za-z0-9]{30,}`},
	{"eyJ", `eyJ[A-Za-z0-9_-]{5,}\.[A-Za-z0-9_-]{5,}\.[A-Za-z0-9_-]*`}, // JSON Web Tokens
	{"PRIVATE KEY", `-----BEGIN [A-Z ]*PRIVATE KEY`},
	{"://", `[a-z][a-z0-9+.-]*://[^/\s:@]*:[^/\s@]+@`}, // user and password in a URL
})

var (
	bearer = regexp.MustCompile(`(?i)(?:^|[^a-z0-9])(bearer[ \t]+[a-z0-9._~+/=-]{8,})`)
	basic  = regexp.MustCompile(`(?i)(?:^|[^a-z0-9])basic[ \t]+([a-z0-9+/_-]{4,}={0,2})`)
)

// credentialsIn yields the credentials in a text, one kind after the other.
func credentialsIn(text string) iter.Seq[span] {
	return func(yield func(span) bool) {
		var forms []*regexp.Regexp
		for _, c := range credentials {
			if strings.Contains(text, c.part) {
				forms = append(forms, c.form)
			}
		}
		if strings.Contains(strings.ToLower(text), "bearer") {
			forms = append(forms, bearer)
		}
		for _, form := range forms {
			for found := range matchesIn(text, form, 1) {
				if !yield(found) {
					return
				}
			}
		}
	}
}

// basicsIn yields the credentials of HTTP's Basic scheme. It decodes the text after "basic" and looks for a colon, because
// "basic" may also be an ordinary word.
func basicsIn(text string) iter.Seq[span] {
	return func(yield func(span) bool) {
		if !strings.Contains(strings.ToLower(text), "basic") {
			return
		}
		for found := range matchesIn(text, basic, 1) {
			encoded := toStandardBase64.Replace(strings.TrimRight(text[found.start:found.end], "="))
			decoded, err := base64.RawStdEncoding.DecodeString(encoded)
			if err == nil && bytes.IndexByte(decoded, ':') >= 0 && !yield(found) {
				return
			}
		}
	}
}

var toStandardBase64 = strings.NewReplacer("-", "+", "_", "/")

// phone matches a text that is only an international phone number, alone or as an address (tel:, whatsapp:). After
// whatsapp:, the plus sign may be missing.
var phone = regexp.MustCompile(`^(?:(?:[a-z]+:)?\+|whatsapp:)[1-9][0-9 ().-]*$`)

// The digits of an international phone number: at most 15 by ITU-T E.164.
const (
	minPhoneDigits = 8
	maxPhoneDigits = 15
)

func isPhone(text string) bool {
	if !phone.MatchString(text) {
		return false
	}
	digits := 0
	for i := range len(text) {
		if isDigit(text[i]) {
			digits++
		}
	}
	return digits >= minPhoneDigits && digits <= maxPhoneDigits
}
