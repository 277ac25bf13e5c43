// Package releases holds this source to what docs/UPGRADING.md promises, by building the released commits and running them
// beside it. It is a module of its own, because it needs the git history. Without that, its tests skip and say NOT CHECKED,
// or fail if the variable REQUIRE_TOOLS is set.
//
//	go test -v .
//	go test -v . -earlier
//	go test . -run Rolling -binary /path/to/new -binary-1dc4285 /path/to/old
//
// The tests of the clients use the packages that .ci/lint installs for ../clients.
package releases
