// Package containers follows the manual's commands for the image, Compose and Kubernetes, on a real Docker and a real Kubernetes.
//
// The tests have the build tag containers. They need root, and the programs that lab.sh names. `.ci/run containers` installs those.
package containers
