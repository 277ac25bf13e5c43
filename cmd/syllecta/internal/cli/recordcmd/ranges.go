package recordcmd

import (
	"strconv"
	"strings"
)

// parseRange reads a number such as 503, or a range such as 520-529. ok is true if the text is valid and the function
// `allowed` accepts every number in the range.
func parseRange(text string, allowed func(int) bool) (numbers []int, ok bool) {
	first, last, isRange := strings.Cut(strings.TrimSpace(text), "-")
	if !isRange {
		last = first
	}
	from, err := strconv.Atoi(first)
	if err != nil {
		return nil, false
	}
	to, err := strconv.Atoi(last)
	if err != nil || to < from {
		return nil, false
	}
	for number := from; number <= to; number++ {
		if !allowed(number) {
			return nil, false
		}
		numbers = append(numbers, number)
	}
	return numbers, true
}
