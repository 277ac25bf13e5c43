// Package harness runs clusters of real processes of the real binary, and looks at them from outside, as a client, an operator or a
// fault would. Unlike testcluster, it lets a test plan each node, and its client shows every response as the node sent it.
//
// A package that uses it lies directly below test, and calls [Main]. docs/TESTING.md lists the tests, their flags and what they need.
// The harness imports neither api nor cluster, so a test binary need not link Pebble.
package harness
