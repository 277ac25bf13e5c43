//go:build go1.28 && !untested_go_version

package goversion

// This type error is deliberate: the compiler prints the text. The build constraint is the opposite of the one in swiss.
const _ int = "Syllecta does not build with Go 1.28 or later yet. Run: export GOTOOLCHAIN=go1.27.5"
