// Package packages builds the packages for this machine, installs Syllecta in every way that the READMEs describe, and runs a
// job from each installation. All installations are in temporary directories.
//
//	.ci/run packages
package packages
