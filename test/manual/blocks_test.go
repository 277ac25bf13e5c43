package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/mdtest"
)

// operator is the machine that the pages call "your own machine".
const operator = "laptop"

// pastItems is more than `audit list` and `events list` show by default.
const pastItems = 123

type pageBlock struct {
	heading, commands, output string
	machines                  []string
}

var (
	machineLine = regexp.MustCompile(`^# On .*`)
	machineName = regexp.MustCompile(`node\d`)
	// varyingOutput matches what differs between runs on any page: times, ids, and numbers with a unit.
	varyingOutput = regexp.MustCompile(`\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:[\d.]+)?(Z| UTC)?)?|\d{8}T\d{6}\w*|\b[0-9a-f]{8}[0-9a-f-]*\b|` +
		`\b[a-z]{2,5}_\w*[A-Z0-9]\w*|\b\d[\d.,]* ?([kKMGT]i?B|B|bytes|[µm]?s|seconds?|min|minutes?)\b`)
)

func blocksOf(page mdtest.Page) (blocks []pageBlock) {
	machines := []string{"node1"}
	for _, block := range page.Blocks("bash") {
		machines = machines[len(machines)-1:]
		if named := machineName.FindAllString(machineLine.FindString(block.Code), -1); named != nil {
			machines = named
		} else if machineLine.MatchString(block.Code) {
			machines = []string{operator}
		}
		blocks = append(blocks, pageBlock{heading: block.Heading, commands: block.Code, output: block.Output, machines: machines})
	}
	return blocks
}

// shows returns an error unless the output has each of the page's lines, in their order. In these lines, … stands for any text.
// The width of spaces does not count, and neither does what the varying patterns match.
func shows(output, page string, varying []*regexp.Regexp) error {
	plain := func(line string) string {
		for _, pattern := range varying {
			line = pattern.ReplaceAllString(line, "*")
		}
		return strings.Join(strings.Fields(line), " ")
	}
	lines := strings.Split(output, "\n")
	for want := range strings.Lines(page) {
		if plain(want) == "" || plain(want) == "…" {
			continue
		}
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(plain(want)), "…", ".*") + "$")
		at := slices.IndexFunc(lines, func(line string) bool { return pattern.MatchString(plain(line)) })
		if at < 0 {
			return fmt.Errorf("the page shows %q", strings.TrimSpace(want))
		}
		lines = lines[at+1:]
	}
	return nil
}

func TestShownOutputIsCompared(t *testing.T) {
	t.Parallel()
	const output = "NODE   CLOCK\nnode1  12 ms\nnode2  down\nsyllecta_memory_full 1\n"
	for page, want := range map[string]bool{
		"NODE CLOCK\nnode1 3 ms\n":    true,
		"node2 …\n…\nsyllecta_… 1\n":  true,
		"NODE CONTACT\n":              false,
		"node3 12 ms\n":               false,
		"node2\n":                     false,
		"node2 down\nnode1 12 ms\n":   false,
		"syllecta_memory_full 0\n":    false,
		"syllecta_memory_budget 1\n":  false,
		"node2 down\nnode2 down\n…\n": false,
	} {
		if err := shows(output, page, []*regexp.Regexp{varyingOutput}); (err == nil) != want {
			t.Errorf("%q: got %v, want a match: %t", page, err, want)
		}
	}
}

func TestBlocksOfAPage(t *testing.T) {
	t.Parallel()
	const page = "## Check\n```bash\na\n```\n\n```text\nb\n```\n```sh\n# c\n```\n1. Do\n   ```bash\n   # On node2 and node3\n   d\n   ```\n" +
		"Prose.\n```text\ne\n```\n## End\n```bash\nf\n```\n```bash\n# On your own machine\nssh node1\n```\n"
	got := blocksOf(mdtest.FromText(t, "the sample", page))
	want := []pageBlock{
		{"Check", "a\n", "b\n", []string{"node1"}},
		{"Check", "# On node2 and node3\nd\n", "", []string{"node2", "node3"}},
		{"End", "f\n", "", []string{"node3"}},
		{"End", "# On your own machine\nssh node1\n", "", []string{operator}},
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
