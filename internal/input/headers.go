package input

import (
	"fmt"
	"strings"
)

// Headers reads lines such as "X-Api-Key: value", and skips empty ones and those that begin with #. It leaves the check of names and
// values to the caller.
func Headers(text string) (map[string]string, error) {
	if err := CheckUTF8([]byte(text)); err != nil {
		return nil, err
	}
	headers := map[string]string{}
	for i, line := range strings.Split(string(Lines([]byte(text))), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(Value(line), ":")
		name = Trim(name)
		if !found || name == "" {
			return nil, fmt.Errorf("line %d must be a name, a colon and a value, such as X-Api-Key: abc", i+1)
		}
		if _, twice := headers[name]; twice {
			return nil, fmt.Errorf("line %d repeats an earlier header name", i+1)
		}
		headers[name] = Trim(value)
	}
	return headers, nil
}
