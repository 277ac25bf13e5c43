package judge

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/syllecta/syllecta/internal/mdtest"
)

// example is a block of code in the manual, which a user would copy. The checker configures the clients and middleware under
// test with the options that it finds in these blocks.
type example struct {
	page   string // a path relative to the root of the repository
	marker string // the example is the page's first code block that contains this text
}

const (
	goPage     = "api/client/README.md"
	jsPage     = "api/client/js/README.md"
	pythonPage = "api/client/python/README.md"
)

var (
	hasAtMostOnce   = regexp.MustCompile(`(?i)at_?most_?once[:=] *true`)
	releaseStatuses = regexp.MustCompile(`(?i)release_?statuses[:=] *(?:\[\]int)?[\[{]([^\]}]*)`)
	releaseFlag     = regexp.MustCompile(`--release-[a-z-]+=\S*`)
)

func (e example) code() (string, error) {
	page, err := os.ReadFile("../../" + e.page)
	if err != nil {
		return "", err
	}
	for _, block := range mdtest.Scan(string(page)) {
		if strings.Contains(block.Code, e.marker) {
			return block.Code, nil
		}
	}
	return "", fmt.Errorf("%s has no example with %q", e.page, e.marker)
}

// middlewareOptions extracts from the example the options that say how the middleware handles failures. It returns them as
// JSON, with the option names of the TypeScript client.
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

// releaseFlags returns the example's --release-… flags. They name the failures after which it is safe to release the lock.
func (e example) releaseFlags() ([]string, error) {
	code, err := e.code()
	return releaseFlag.FindAllString(code, -1), err
}

// commandOptions returns the release flags of two examples of `syllecta once`, as JSON with the fields atMostOnce and
// reconcile.
func commandOptions() (string, error) {
	options := map[string][]string{}
	for name, flag := range map[string]string{"atMostOnce": "--at-most-once", "reconcile": "--reconcile"} {
		flags, err := example{"docs/idempotency/cron-jobs.md", flag}.releaseFlags()
		if err != nil {
			return "", err
		}
		options[name] = flags
	}
	text, err := json.Marshal(options)
	return string(text), err
}
