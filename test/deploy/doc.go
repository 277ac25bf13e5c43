// Package deploy tests what cmd/syllecta/packaging ships. It is a module of its own, so that the product does not depend on the
// libraries of these tests.
//
//	go -C test/deploy test                                    # the manual's files for nginx and Prometheus
//	sudo go -C test/deploy test -tags release -timeout 30m    # before a release; the first run takes some minutes
//
// The directory packages has the tests of every way to install. test/containers runs the image, Compose and Kubernetes.
//
// With the tag, it builds a release twice and compares the two, and checks each file. That needs, of Debian on amd64: buildah
// lintian npm python3-pip qemu-user-static.
package deploy
