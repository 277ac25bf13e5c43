package input

import (
	"errors"
	"math/big"
	"regexp"
	"strings"
	"unicode"
)

// maxValueBytes limits the length of a text, so that parsing it cannot take long.
const maxValueBytes = 100

var (
	errComma    = errors.New("a comma is ambiguous; use a point for decimals, and no thousands separator")
	errPoint    = errors.New("a point followed by three digits is ambiguous; remove the thousands separator, or use fewer decimals")
	errNoNumber = errors.New("it is not a number")
	errNoSize   = errors.New("it is not a size such as 4096, 500 MB or 2GiB")
	errTooLarge = errors.New("it is too large")

	plainNumber    = regexp.MustCompile(`^[+-]?(\d+(_\d+)*(\.\d*)?|\.\d+)([eE][+-]?\d{1,2})?$`)
	groupedNumber  = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}((,\d{3})+|( \d{3})+|('\d{3})+)(\.\d+)?$`)
	perhapsGrouped = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}(,\d{3}|(\.\d{3})+)$`)
	groupMarks     = strings.NewReplacer("_", "", ",", "", " ", "", "'", "")
)

// normalize trims and unquotes text with [Value], and replaces each run of white space by one space. It returns "" for a
// text that is too long to be a number or a time.
func normalize(text string) string {
	text = Value(text)
	if len(text) > maxValueBytes {
		return ""
	}
	return strings.Join(strings.Fields(text), " ")
}

// number parses a decimal number exactly. Its thousands may be grouped.
func number(text string) (*big.Rat, error) {
	if perhapsGrouped.MatchString(text) && strings.Contains(text, ".") {
		return nil, errPoint
	}
	if plainNumber.MatchString(text) || groupedNumber.MatchString(text) {
		if n, ok := new(big.Rat).SetString(groupMarks.Replace(text)); ok {
			return n, nil
		}
	}
	if strings.Contains(text, ",") {
		return nil, errComma
	}
	return nil, errNoNumber
}

// times multiplies n by unit, and truncates the product to a whole number.
func times(n *big.Rat, unit int64) (int64, error) {
	product := new(big.Int).Mul(n.Num(), big.NewInt(unit))
	product.Quo(product, n.Denom())
	if !product.IsInt64() {
		return 0, errTooLarge
	}
	return product.Int64(), nil
}

// Whole parses a whole number: 1000, 1_000, 1,000, 1000.0 or 1e3.
func Whole(text string) (int64, error) {
	n, err := number(normalize(text))
	if err != nil {
		return 0, err
	}
	if !n.IsInt() {
		return 0, errors.New("it is not a whole number")
	}
	return times(n, 1)
}

var sizeUnits = map[string]int64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "pb": 1e15,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40, "pib": 1 << 50,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "pi": 1 << 50,
}

// Size parses a number of bytes: 4096, 1GB (powers of 1000), 1.5 GiB or 512Mi (powers of 1024).
func Size(text string) (int64, error) {
	text = normalize(text)
	digits := strings.TrimRightFunc(text, unicode.IsLetter)
	name := strings.ToLower(text[len(digits):])
	digits = strings.TrimSpace(digits)
	n, err := number(digits)
	unit, known := sizeUnits[name]
	switch {
	case errors.Is(err, errNoNumber):
		return 0, errNoSize
	case err != nil:
		return 0, err
	case !known && sizeUnits[name+"ib"] > 0: // for M or G, Kubernetes counts in 1000s, and Docker and systemd in 1024s
		prefix := strings.ToUpper(name)
		return 0, errors.New(prefix + " is ambiguous (powers of 1000 or 1024); use " + prefix + "B or " + prefix + "iB")
	case !known:
		return 0, errNoSize
	case unit == 1:
		return Whole(digits)
	case perhapsGrouped.MatchString(digits):
		return 0, errComma
	}
	return times(n, unit)
}
