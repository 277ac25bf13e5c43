package apply

import (
	"fmt"
	"strings"
	"testing"
)

func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestKeysAreBounded(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"keys":                     numbered("k%d=1\n", 100_000),
		"tables":                   numbered("[k%d]\n", 100_000),
		"an inline table":          "a={" + numbered("k%d=1,", 100_000) + "z=1}",
		"a dotted key":             strings.Repeat("a.", 100_000) + "a=1",
		"a list behind many lists": "a=[" + strings.Repeat("{},", 100_000) + "]\n" + strings.Repeat("[[b]]\n", 50_000),
	} {
		if faults := Parse([]byte(text), Secrets{}).Faults(); len(faults) != 1 || !strings.Contains(faults[0].Text, "too many TOML keys") {
			t.Errorf("%s: %d faults", name, len(faults))
		}
	}
}

func TestLargeFilesAreWithinTheBound(t *testing.T) {
	t.Parallel()
	destination := "[[tenants.sources.destinations]]\n" + numbered("setting%d=1\n", 10) + "headers={" + numbered("h%d={env='A'},", 8) + "}\n"
	for name, text := range map[string]string{
		"many tenants":   numbered("[[tenants]]\nslug='t%d'\n", 40_000),
		"inline tenants": "tenants=[" + numbered("{slug='t%d'},", 60_000) + "]",
		"a full tenant":  "[[tenants]]\n" + strings.Repeat("[[tenants.sources]]\n"+strings.Repeat(destination, 10), 100),
	} {
		if line := lineOfExcess([]byte(text)); line != 0 {
			t.Errorf("%s: refused in line %d", name, line)
		}
	}
}

// TestFaultsCostLittle would copy the long name for each value, and compare each tenant's plan with each plan.
func TestFaultsCostLittle(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 60)
	f := Parse([]byte(numbered("[[plans]]\nname='"+long+"%d'\n", 2_000)+numbered("[[tenants]]\nslug='t%d'\nplan='"+long+"'\n", 5_000)+
		"[[tenants.sources]]\nprovider='stripe'\nfilter.'"+strings.Repeat("x", 200_000)+"'=["+strings.Repeat("1,", 50_000)+"]"), Secrets{})
	if f.checkPlans(nil); len(f.faults) != 55_000 {
		t.Errorf("%d faults", len(f.faults))
	}
}
