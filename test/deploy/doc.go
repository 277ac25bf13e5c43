// Package deploy tests what cmd/syllecta/packaging ships. It is a module of its own, so that the product does not depend on the
// libraries of these tests.
//
//	go -C test/deploy test                                    # the manual's files for HAProxy, nginx and Prometheus
//	sudo go -C test/deploy test -tags release -timeout 30m    # before a release; the first run takes some minutes
//
// The subdirectory `packages` tests every way to install Syllecta. The tests in test/containers run the image, Compose and
// Kubernetes.
//
// With the build tag `release`, the tests build a release twice, compare the two builds, check each file, and push the image to a
// local registry. That needs Debian on amd64, with these packages: buildah docker-registry lintian npm python3-pip qemu-user-static.
package deploy
