package settings

import "github.com/syllecta/syllecta/internal/input"

// Plain returns the canonical spelling of a value of the given unit: "1 kB" becomes "1000", and "Yes" becomes "true". It is
// used for settings and for all other flags. For an unknown unit, Plain only removes the spaces and quotes around the value.
func Plain(unit, text string) (string, error) { return input.Plain(unit, text) }

func (s setting) plain(text string) (string, error) {
	if choice, ok := input.Choice(text, s.choices...); ok {
		return choice, nil
	}
	if s.number && s.unit != "bytes" {
		return Plain("number", text)
	}
	return Plain(s.unit, text)
}
