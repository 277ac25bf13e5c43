// Package failures checks that a cluster of real processes keeps its promises while nodes, networks and disks fail, and while an
// operator changes its members, restores it or erases data.
package failures
