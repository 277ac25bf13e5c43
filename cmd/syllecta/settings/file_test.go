package settings

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// The test is not parallel, because it counts what the process allocates.
func TestOutsizedFileIsRefusedCheaply(t *testing.T) {
	testcluster.NotUnderRace(t, "it counts allocations")
	var fields strings.Builder
	for i := range 1_000 {
		fmt.Fprintf(&fields, "k%d = 1\n", i)
	}
	const complicated = "list elements and nesting levels"
	for name, c := range map[string]struct{ file, want string }{
		"deep key":        {strings.Repeat("a.", 10_000) + "a = 1", complicated},
		"shallower key":   {strings.Repeat("a.", 4_000) + "a = 1", `unknown setting "a.a.a.`},
		"deep table":      {"[" + strings.Repeat("a.", 10_000) + "a]", complicated},
		"nested arrays":   {"# x\njoin = " + strings.Repeat("[", 100_000), "line 2: "},
		"nested tables":   {"join = " + strings.Repeat("{a=", 100_000), complicated},
		"long array":      {"join = [" + strings.Repeat("1,", 100_000) + "]", complicated},
		"behind a string": {`join = ["""a"""", '''#''', "\"#", ` + strings.Repeat("[", 100_000), complicated},
		"long table name": {"[" + strings.Repeat("a", 100_000) + "]\n" + fields.String(), `unknown setting "aaa`},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := load(t, nil, nil, c.file)
		runtime.ReadMemStats(&after)
		assert.AtMost(t, name+": allocated MiB", (after.TotalAlloc-before.TotalAlloc)>>20, 16)
		if assert.NotEqual(t, name+": error", err, nil) && assert.AtMost(t, name+": bytes of the error", len(err.Error()), 1_000) {
			assert.Contains(t, name+": error", err.Error(), c.want)
		}
	}
}

func TestCommentsAndStringsMayHaveAnyPunctuation(t *testing.T) {
	t.Parallel()
	commas := strings.Repeat(",", 5_000)
	file := strings.Repeat("# it's [a.b] = {\"c\n", 2_000) + `join = "` + commas + `"` + "\ncallback_ports = '443" + commas + "'\n" +
		`trusted_proxies = """` + commas + `"""` + "\ncallback_allow_cidr = '''\n" + commas + "'''\n"
	if _, err := load(t, nil, nil, file); err != nil {
		t.Errorf("%.200v", err)
	}
}
