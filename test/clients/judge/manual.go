package judge

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// example is a block of code in the manual, which a user would copy. The judge takes the subjects' options from there.
type example struct {
	page   string // from the root of the repository
	marker string // the example is the page's first block with this text
}

const (
	goPage     = "api/client/README.md"
	jsPage     = "api/client/js/README.md"
	pythonPage = "api/client/python/README.md"
)

var (
	codeBlock       = regexp.MustCompile("(?s)```\\w+\n(.*?)```")
	hasAtMostOnce   = regexp.MustCompile(`(?i)at_?most_?once[:=] *true`)
	releaseStatuses = regexp.MustCompile(`(?i)release_?statuses[:=] *(?:\[\]int)?[\[{]([^\]}]*)`)
	releaseFlag     = regexp.MustCompile(`--release-[a-z-]+=\S*`)
)

func (e example) code() (string, error) {
	page, err := os.ReadFile("../../" + e.page)
	if err != nil {
		return "", err
	}
	for _, block := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], e.marker) {
			return block[1], nil
		}
	}
	return "", fmt.Errorf("%s has no example with %q", e.page, e.marker)
}

// middlewareOptions returns the example's options for failures as JSON, with the names of TypeScript.
func (e example) middlewareOptions() (string, error) {
	code, err := e.code()
	if err != nil {
		return "", err
	}
	options := map[string]any{"atMostOnce": hasAtMostOnce.MatchString(code)}
	if list := releaseStatuses.FindStringSubmatch(code); list != nil {
		options["releaseStatuses"] = json.RawMessage("[" + list[1] + "]")
	}
	text, err := json.Marshal(options)
	return string(text), err
}

// releaseFlags returns the flags with which the example names its safe failures.
func (e example) releaseFlags() ([]string, error) {
	code, err := e.code()
	return releaseFlag.FindAllString(code, -1), err
}

// commandOptions returns the flags of the examples of `syllecta once` as JSON, by their protection.
func commandOptions() (string, error) {
	options := map[string][]string{}
	for name, flag := range map[string]string{"atMostOnce": "--at-most-once", "reconcile": "--reconcile"} {
		flags, err := example{"docs/tasks/once.md", flag}.releaseFlags()
		if err != nil {
			return "", err
		}
		options[name] = flags
	}
	text, err := json.Marshal(options)
	return string(text), err
}
