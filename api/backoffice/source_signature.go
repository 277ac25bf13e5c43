package backoffice

import (
	"cmp"
	"slices"

	"github.com/syllecta/syllecta/api/types"
)

// otherOptionsField has the options without a field of their own, as JSON. The field "options" has all options.
const otherOptionsField = "otherOptions"

// signatureField is a form field for one of the hmac options of a generic source. The first choice of a menu is the default.
type signatureField struct {
	input
	option func(*types.HMAC) *string
}

var signatureFields = []signatureField{
	{
		input{Name: "hmacHeader", APIName: "hmac.header", Label: "Signature header",
			Hint: "such as X-WC-Webhook-Signature; leave empty for Syllecta’s own format"},
		func(h *types.HMAC) *string { return &h.Header },
	},
	{
		input{Name: "hmacEncoding", Label: "Signature encoding", Choices: []string{"hex", "base64"}},
		func(h *types.HMAC) *string { return &h.Encoding },
	},
	{
		input{Name: "hmacHash", Label: "Signature hash", Choices: []string{"sha256", "sha1", "sha512"}},
		func(h *types.HMAC) *string { return &h.Hash },
	},
	{
		input{Name: "hmacPrefix", APIName: "hmac.prefix", Label: "Signature prefix",
			Hint: "optional text before the signature, such as sha256=; spaces count", Exact: true},
		func(h *types.HMAC) *string { return &h.Prefix },
	},
}

func (f signatureField) defaultValue() string {
	if f.Choices == nil {
		return ""
	}
	return f.Choices[0]
}

// storedValue returns the field's option in h, which may be nil.
func (f signatureField) storedValue(h *types.HMAC) string {
	if h == nil {
		return ""
	}
	return *f.option(h)
}

// typedSignatureInputs returns the signature's fields for a new source, with the visitor's input.
func (v *visit) typedSignatureInputs() (inputs []input) {
	for _, f := range signatureFields {
		f.Value = v.typedInput(f.input)
		inputs = append(inputs, f.input)
	}
	return inputs
}

// withSignatureInputs replaces the field "options" of a source's settings with the signature's fields and otherOptionsField.
func withSignatureInputs(inputs []input, stored types.SourceOptions) []input {
	var added []input
	other := *cmp.Or(stored.HMAC, new(types.HMAC))
	for _, f := range signatureFields {
		f.Value = f.storedValue(stored.HMAC)
		added = append(added, f.input)
		*f.option(&other) = ""
	}
	stored.HMAC = hmacOrNil(other)
	added = append(added, input{
		Name: otherOptionsField, APIName: "options", Label: "Other options",
		Hint: `JSON, such as {"hmac":{"typeHeader":"X-Topic"}}`, Value: optionsJSON(stored),
	})

	at := slices.IndexFunc(inputs, func(in input) bool { return in.Name == "options" })
	return slices.Replace(inputs, at, at+1, added...)
}

// hasSignatureInputs reports whether the settings of s have the signature's fields.
func (s *openSource) hasSignatureInputs() bool {
	return s.Provider == "generic" && s.Options.Token == nil && s.Destination == ""
}

// typedSignatureOptions reads the fields that withSignatureInputs has added.
func (v *visit) typedSignatureOptions(stored *types.HMAC) (*types.SourceOptions, error) {
	if err := v.need(otherOptionsField); err != nil {
		return nil, err
	}
	options, err := v.typedOptions(otherOptionsField)
	if err != nil {
		return nil, err
	}
	return options, v.addSignature(options, stored)
}

// addSignature adds the signature's fields to o, which has the options that the visitor typed as JSON. The JSON overrides a
// field that the visitor left unchanged, so that examples from the manual can be pasted. stored is nil for a new source.
func (v *visit) addSignature(o *types.SourceOptions, stored *types.HMAC) error {
	h := *cmp.Or(o.HMAC, new(types.HMAC))
	for _, f := range signatureFields {
		typed := cmp.Or(v.typedInput(f.input), f.defaultValue())
		before := f.storedValue(stored)
		changed := typed != "" && typed != cmp.Or(before, f.defaultValue())
		// A menu always sends a value. Its default is saved only if the source spelled it out, and still has a header.
		keepsDefault := typed == before && h.Header != ""

		switch option := f.option(&h); {
		case *option != "":
			if changed && typed != *option {
				return badInput(f.Label + ": the JSON options have a different value; set it in only one place")
			}
		case typed != f.defaultValue() || keepsDefault:
			*option = typed
		}
	}

	o.HMAC = hmacOrNil(h)
	switch {
	case o.HMAC == nil:
		return nil
	case o.Token != nil:
		return badInput("a token cannot be combined with a signature; reset the signature’s fields and hmac options, or remove the token")
	case h.Header == "":
		return badInput("Signature header: specify the header that contains the signature, or reset the signature’s other options")
	}
	return nil
}

// hmacOrNil returns nil for empty options, which selects Syllecta's own signature format.
func hmacOrNil(h types.HMAC) *types.HMAC {
	if h == (types.HMAC{}) {
		return nil
	}
	return &h
}
