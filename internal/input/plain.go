package input

import (
	"fmt"
	"regexp"
	"time"
)

// Plain returns the canonical spelling of a value: 1000 for 1 kB, true for Yes. unit names the kind of value, such as
// "bytes". For an unknown unit, Plain only removes the spaces and quotes around the value.
func Plain(unit, text string) (string, error) {
	switch unit {
	case "file", "directory":
		return Path(text)
	case "bool":
		return printed(Bool(text))
	case "duration":
		return printed(Duration(text))
	case "number":
		return printed(Whole(text))
	case "bytes":
		return printed(Size(text))
	case "milliseconds":
		return countOf(time.Millisecond, unit, text)
	case "seconds":
		return countOf(time.Second, unit, text)
	case "days":
		return countOf(24*time.Hour, unit, text)
	}
	return Value(text), nil
}

func printed[T any](value T, err error) (string, error) { return fmt.Sprint(value), err }

// countOf parses a count of units. It accepts a plain number, or a duration that is a whole multiple of unit.
func countOf(unit time.Duration, units, text string) (string, error) {
	n, err := Whole(text)
	if err == nil || !hasUnit.MatchString(text) {
		return printed(n, err)
	}
	d, err := Duration(text)
	if err == nil && d%unit != 0 {
		err = fmt.Errorf("it is not a whole number of %s", units)
	}
	return printed(int64(d/unit), err)
}

var hasUnit = regexp.MustCompile(`\pL`)
