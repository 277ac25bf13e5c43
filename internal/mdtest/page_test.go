package mdtest

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

var sample = strings.ReplaceAll(`# Guide
## Start
'''sh
# A comment
start
'''

'''text
started
'''
### Check
1. Run:
   '''sh
   check
     --all
   '''
Prose.
'''text
a log
'''
## Stop
'''go title="stop.go"
stop()
'''`, "'", "`")

func TestBlocks(t *testing.T) {
	want := []Block{
		{Heading: "Start", Language: "sh", Code: "# A comment\nstart\n", Output: "started\n"},
		{Heading: "Start", Language: "text", Code: "started\n", IsOutput: true},
		{Heading: "Check", Language: "sh", Code: "check\n  --all\n"},
		{Heading: "Check", Language: "text", Code: "a log\n"},
		{Heading: "Stop", Language: "go", Code: "stop()\n"},
	}
	got := FromText(t, "guide", sample).Blocks()
	assert.MustEqual(t, "blocks", len(got), len(want))
	for i := range want {
		assert.Equal(t, fmt.Sprint("block ", i), got[i], want[i])
	}
}

func TestSelection(t *testing.T) {
	page := FromText(t, "guide", sample)
	assert.Equal(t, "blocks in two languages", len(page.Blocks("sh", "go")), 3)
	assert.Equal(t, "blocks of a section and its subsection", len(page.Section("Start").Blocks()), 4)
	assert.Equal(t, "blocks before a heading", len(page.Before("Check").Blocks()), 2)
	assert.Equal(t, "code of the last section", page.Section("Stop").Code("go"), "stop()\n")
	assert.Equal(t, "code with a text", page.CodeWith("sh", "--all"), "check\n  --all\n")
	assert.Equal(t, "line", page.Line("st"), "start")
	assert.Equal(t, "shows a whole block", page.Shows("go", "stop()\n"), true)
	assert.Equal(t, "shows a part of a block", page.Shows("go", "stop"), false)
}

func TestReadStartsAtTheRoot(t *testing.T) {
	assert.Contains(t, "README.md", Read(t, "README.md").Text, "# Syllecta\n")
}

// failure records why a test would have ended.
type failure struct {
	testing.TB
	message string
}

func (f *failure) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestFindingNothingEndsTheTest(t *testing.T) {
	for want, ask := range map[string]func(Page){
		"gone.md":                                func(p Page) { Read(p.t, "gone.md") },
		`guide has no heading "A comment"`:       func(p Page) { p.Section("A comment") },
		`guide has no heading "Sto"`:             func(p Page) { p.Before("Sto") },
		`guide before "Start" has no code block`: func(p Page) { p.Before("Start").Blocks() },
		`guide under "Check" has no go block`:    func(p Page) { p.Section("Check").Code("go") },
		"guide has no ts or python block":        func(p Page) { p.Blocks("ts", "python") },
		`guide has no sh block with "stop"`:      func(p Page) { p.CodeWith("sh", "stop") },
		"guide has no line of code":              func(p Page) { p.Line("Prose") },
	} {
		got := &failure{TB: t}
		var asking sync.WaitGroup
		asking.Go(func() { ask(FromText(got, "guide", sample)) })
		asking.Wait()
		assert.Contains(t, "the failure", got.message, want)
	}
}
