package testcluster

import (
	"flag"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
)

// CleanEnvironment resets the user's variables that would disturb tests of commands. TestMain calls it.
func CleanEnvironment() {
	// Tests compare the messages of other programs, and bash warns about a locale that is not installed.
	os.Setenv("LC_ALL", "C")
	// Tests put temporary paths into the manual's commands, which have no quotes there.
	for _, name := range []string{"TMPDIR", "GOTMPDIR"} {
		if !regexp.MustCompile(`^[\w./-]*$`).MatchString(os.Getenv(name)) {
			os.Unsetenv(name)
		}
	}
	// Settings, such as those that dev prints, would change the nodes under test, or lead a test to the user's own cluster.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "SYLLECTA_") || strings.HasPrefix(name, "IDEMPOTENCY_") {
			os.Unsetenv(name)
		}
	}
}

// RunMoreAtATime runs three tests at a time for each processor, unless -parallel says how many. TestMain calls it in a package whose
// tests mostly wait, for elections and disks.
func RunMoreAtATime() {
	if err := flag.Set("test.parallel", strconv.Itoa(3*min(runtime.GOMAXPROCS(0), runtime.NumCPU()))); err != nil {
		panic(err)
	}
	flag.Parse()
}
