// Package containers tests the manual's instructions for the container image, Compose and Kubernetes. It runs their commands on
// a real Docker and a real Kubernetes.
//
// The tests have the build tag containers. They need root, and the programs that lab.sh names. `.ci/run containers` installs those.
package containers
