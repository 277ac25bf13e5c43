package settings

import "github.com/syllecta/syllecta/internal/input"

// Plain returns a value of a unit in its one plain spelling: 1000 for 1 kB, true for Yes. It is for settings and all other flags.
// A value of a unit that it does not know only loses the spaces and quotes around it.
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
