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
	// Tests insert temporary paths into commands from the manual. Those commands do not quote the paths, so the paths must
	// have no special characters.
	for _, name := range []string{"TMPDIR", "GOTMPDIR"} {
		if !regexp.MustCompile(`^[\w./-]*$`).MatchString(os.Getenv(name)) {
			os.Unsetenv(name)
		}
	}
	// Settings in the environment, such as those that `syllecta dev` prints, would change the nodes under test, or point a
	// test at the user's own cluster.
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "SYLLECTA_") || strings.HasPrefix(name, "IDEMPOTENCY_") {
			os.Unsetenv(name)
		}
	}
}

// RunMoreAtATime runs three tests at a time for each processor, unless -parallel says how many. TestMain calls it in a package whose
// tests mostly wait, for elections and disks.
func RunMoreAtATime() {
	processors := min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	if err := flag.Set("test.parallel", strconv.Itoa(3*processors)); err != nil {
		panic(err)
	}
	flag.Parse()
}
