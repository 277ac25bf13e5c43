//go:build race

package testcluster

// RaceDetector reports whether the test was built with -race.
const RaceDetector = true
