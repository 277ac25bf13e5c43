package testcluster

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

// Long marks a test that takes long. It skips the test unless the flag -run is given or the environment variable LONG_TESTS
// is set. .ci/run sets that variable.
func Long(t testing.TB) {
	t.Helper()
	if os.Getenv("LONG_TESTS") == "" && flag.Lookup("test.run").Value.String() == "" {
		t.Skip("it takes long: name it with -run, or set LONG_TESTS=1")
	}
}

// The next three functions declare a test's tier, which decides the stage of CI that runs the test. A stage finds the
// declarations in the source, so call them in the test function itself and not in a helper.

// Faults marks a test that the stage faults runs instead of the stage tests, usually with more rounds.
func Faults(t testing.TB) {
	t.Helper()
	declareTier(t, "Faults")
}

// Checkers marks a test that the stage checkers runs instead of the stage tests. That stage may get little CPU time, so the
// test must not depend on real time.
func Checkers(t testing.TB) {
	t.Helper()
	declareTier(t, "Checkers")
}

// Nightly marks a test that only the long stages run, because it is slow and few changes affect it. It includes Long.
func Nightly(t testing.TB) {
	t.Helper()
	declareTier(t, "Nightly")
	Long(t)
}

// declareTier skips the test if the environment variable SKIP_TIERS lists its tier. .ci/steps.sh recognizes the message.
func declareTier(t testing.TB, tier string) {
	t.Helper()
	if slices.Contains(strings.Fields(os.Getenv("SKIP_TIERS")), tier) {
		t.Skipf("another stage runs the tier %s", tier)
	}
}

// NotUnderRace skips the test under the race detector. The reason follows the word "because" in the message.
func NotUnderRace(t testing.TB, reason string) {
	t.Helper()
	if RaceDetector {
		t.Skipf("it is skipped under the race detector because %s", reason)
	}
}
