//go:build containers

package containers

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// build is what build.sh writes for the image of one version.
type build struct {
	name string
	// make runs build.sh at its first call.
	make func() error
}

var (
	current = newBuild("current", func() (string, error) { return "../..", nil })
	// released is the last release whose pods advertised their names to Raft.
	released = newBuild("released", testcluster.ReleaseOf("0.7.0").Source)
	// lastCompatible is the last release that can share a cluster with the build `released`.
	lastCompatible = newBuild("last-compatible", testcluster.ReleaseOf("0.16.0").Source)
	last           = newBuild("last", testcluster.LastRelease().Source)
)

func newBuild(name string, source func() (string, error)) *build {
	b := &build{name: name}
	b.make = sync.OnceValue(func() error {
		dir, err := source()
		if err != nil {
			return err
		}
		cmd := exec.Command("cmd/syllecta/packaging/build.sh")
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "ONLY=image", "ARCH="+runtime.GOARCH, "OUT="+b.dist())
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build.sh in %s: %w\n%s", dir, err, out)
		}
		return nil
	})
	return b
}

func (b *build) dist() string   { return filepath.Join(buildsDir, b.name) }
func (b *build) binDir() string { return filepath.Join(b.dist(), "image", runtime.GOARCH, "usr/bin") }
func (b *build) image() string  { return "localhost/syllecta:" + b.name }

// install gives the operator the binary of a build, and the machines of Kubernetes its image.
func (l *lab) install(b *build) {
	l.t.Helper()
	assert.Must(l.t, b.make())
	l.installed = b
	l.sh(fmt.Sprintf("docker build --quiet --build-arg TARGETARCH=%s --tag %s '%s/image'", runtime.GOARCH, b.image(), b.dist()))
	l.do("load", b.image())
}
