package input

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// Choice returns the choice that text names, ignoring case. If there is none, it returns text and false.
func Choice[T ~string](text string, choices ...T) (T, bool) {
	word := Value(text)
	for _, choice := range choices {
		if strings.EqualFold(word, string(choice)) {
			return choice, true
		}
	}
	return T(text), false
}

// Bool parses true, yes, on or 1 and their opposites, ignoring case.
func Bool(text string) (bool, error) {
	switch strings.ToLower(Value(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, errors.New("it is neither true nor false")
}

// Path cleans up a path with [Value], and expands a leading ~ to the home directory. But if a file exists whose path is
// exactly the given text, Path returns the text unchanged, however odd it looks, because that path may already hold data.
func Path(text string) (string, error) {
	if _, err := os.Lstat(text); err == nil {
		return text, nil
	}
	path := Value(text)
	if path != "~" && !strings.HasPrefix(path, "~/") {
		return path, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("cannot expand ~ to the home directory: %w; use the full path", err)
	}
	return home + path[1:], nil
}
