package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// manualPage runs the commands of a page of the manual on a site, and compares what they print with what the page shows.
//
//   - Each bash block is run. A first line such as "# On node2 and node3" names the machines. Other blocks run on the last
//     machine named, at first on node1. Variables last from block to block.
//   - A text block right after a bash block is its output: see shows. A block without one must exit with 0.
//   - Under a heading that begins with "Check", a block changes nothing, and is repeated until it passes.
type manualPage struct {
	site      *site
	name      string
	blocks    []pageBlock // that have not run yet
	variables string      // commands that set them again
	varying   []*regexp.Regexp
}

type pageBlock struct {
	heading, commands, output string
	machines                  []string
}

var (
	pageParts   = regexp.MustCompile("(?ms)^#+ ([^\n]*)|^( *)```(\\w*)\n(.*?)^ *```\n(?:\\s*```text\n(.*?)^ *```\n)?")
	machineLine = regexp.MustCompile(`^# On .*`)
	machineName = regexp.MustCompile(`node\d`)
	// varyingOutput matches what differs between runs on any page: times, ids, and numbers with a unit.
	varyingOutput = regexp.MustCompile(`\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:[\d.]+)?(Z| UTC)?)?|\d{8}T\d{6}\w*|\b[0-9a-f]{8}[0-9a-f-]*\b|` +
		`\b[a-z]{2,5}_\w*[A-Z0-9]\w*|\b\d[\d.,]* ?([kKMGT]i?B|B|bytes|[µm]?s|seconds?|min|minutes?)\b`)
)

// open reads a page below docs/. The varying patterns match further output that differs between runs. The test fails unless it
// runs all blocks.
func (s *site) open(name string, varying ...string) *manualPage {
	s.t.Helper()
	p := &manualPage{site: s, name: name, blocks: blocksOf(string(harness.ReadFile(s.t, "../../docs/"+name)))}
	for _, pattern := range varying {
		p.varying = append(p.varying, regexp.MustCompile(pattern))
	}
	p.varying = append(p.varying, varyingOutput)
	if len(p.blocks) == 0 {
		s.t.Fatalf("%s has no commands", name)
	}
	s.t.Cleanup(func() {
		if len(p.blocks) > 0 && !s.t.Failed() && !s.t.Skipped() {
			s.t.Errorf("%s: the test does not run the commands under %q", name, p.blocks[0].heading)
		}
	})
	return p
}

func blocksOf(page string) (blocks []pageBlock) {
	heading, machines := "", []string{"node1"}
	for _, m := range pageParts.FindAllStringSubmatch(page, -1) {
		if m[1] != "" {
			heading = m[1]
		}
		if m[3] != "bash" {
			continue
		}
		commands := strings.ReplaceAll("\n"+m[4], "\n"+m[2], "\n")[1:] // a block in a list is indented
		machines = machines[len(machines)-1:]
		if named := machineName.FindAllString(machineLine.FindString(commands), -1); named != nil {
			machines = named
		}
		blocks = append(blocks, pageBlock{heading: heading, commands: commands, output: m[5], machines: machines})
	}
	return blocks
}

// putIn replaces an example in the page's commands, as the reader does with a value of their own.
func (p *manualPage) putIn(example, value string) *manualPage {
	p.site.t.Helper()
	if !slices.ContainsFunc(p.blocks, func(b pageBlock) bool { return strings.Contains(b.commands, example) }) {
		p.site.t.Fatalf("%s has no command with %s", p.name, example)
	}
	for i := range p.blocks {
		p.blocks[i].commands = strings.ReplaceAll(p.blocks[i].commands, example, value)
	}
	return p
}

// run runs all blocks that are left.
func (p *manualPage) run() {
	p.site.t.Helper()
	p.runBlocks(len(p.blocks))
}

// runUntil runs the blocks before a heading, so that the test can do what the page leaves to its reader.
func (p *manualPage) runUntil(heading string) {
	p.site.t.Helper()
	count := slices.IndexFunc(p.blocks, func(b pageBlock) bool { return b.heading == heading })
	if count < 0 {
		p.site.t.Fatalf("%s has no commands left under %q", p.name, heading)
	}
	p.runBlocks(count)
}

func (p *manualPage) runBlocks(count int) {
	p.site.t.Helper()
	for _, b := range p.blocks[:count] {
		for _, machine := range b.machines {
			attempt := func() error { return p.runBlock(machine, b) }
			err := attempt()
			if err != nil && strings.HasPrefix(b.heading, "Check") {
				err = repeat(attempt)
			}
			if err != nil {
				p.site.t.Fatalf("%s, %q, on %s:\n%s%v", p.name, b.heading, machine, b.commands, err)
			}
		}
	}
	p.blocks = p.blocks[count:]
}

func (p *manualPage) runBlock(machine string, b pageBlock) error {
	const keep = `trap 'export -p | grep -Ev "^declare -x (SITE_|BASH|SHELLOPTS|SHLVL|PWD|OLDPWD)" > ~/.variables' EXIT` + "\n"
	out, err := p.site.try(machine, p.variables+keep+b.commands)
	p.variables = p.site.generalize(string(harness.ReadFile(p.site.t, p.site.home()+"/.variables")))
	if b.output != "" {
		err = shows(out, b.output, p.varying)
	}
	if err != nil {
		return fmt.Errorf("%w; the output is\n%s", err, out)
	}
	p.site.t.Logf("%s on %s:\n%s%s", p.name, machine, b.commands, out)
	return nil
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

// repeat is like testcluster.Poll, with the longer pauses that suit a check which starts programs.
func repeat(check func() error) error {
	deadline := time.Now().Add(testcluster.Patience)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		if err := check(); err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(pause)
	}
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
	got := blocksOf("## Check\n```bash\na\n```\n\n```text\nb\n```\n```sh\n# c\n```\n1. Do\n   ```bash\n   # On node2 and node3\n   d\n   ```\n" +
		"Prose.\n```text\ne\n```\n## End\n```bash\nf\n```\n")
	want := []pageBlock{
		{"Check", "a\n", "b\n", []string{"node1"}},
		{"Check", "# On node2 and node3\nd\n", "", []string{"node2", "node3"}},
		{"End", "f\n", "", []string{"node3"}},
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
