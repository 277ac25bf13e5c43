//go:build machines

package manual

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var debFlag = flag.String("deb", "", "test the Debian package in this `file`, instead of building one")

// The names of the packages on the machines.
const (
	currentPackage = "syllecta.deb"
	// nextPackage has the same program, but a higher version for dpkg, and another comment in its example of the settings.
	nextPackage = "syllecta-next.deb"
	// releasedPackage is that of release.
	releasedPackage = "syllecta-0.6.0.deb"
	// tooOldPackage is that of the newest release that cannot share a cluster with today's nodes.
	tooOldPackage = "syllecta-0.16.0.deb"
	// lastPackage is that of the last release.
	lastPackage = "syllecta-last.deb"
)

// release is the last one whose unit overrode the settings file, so its package has the hardest upgrade.
var release = testcluster.ReleaseOf("0.6.0")

var (
	buildCurrent = sync.OnceValues(func() ([]byte, error) {
		if *debFlag != "" {
			return os.ReadFile(*debFlag)
		}
		return build("../..", nil, `cmd/syllecta/packaging/build.sh >&2; cat "$OUT"/*.deb`)
	})

	buildNext = sync.OnceValues(func() ([]byte, error) {
		current, err := buildCurrent()
		if err != nil {
			return nil, err
		}
		return build(".", current, `cd "$OUT"; cat > current.deb; dpkg-deb --raw-extract current.deb next
			sed -i '/^Version:/s/-[^-]*$/.1&/' next/DEBIAN/control
			find next -name 'syllecta.toml*' -exec sed -i '$a # The next version explains another setting.' {} +
			rm next/DEBIAN/md5sums
			dpkg-deb -Znone --build next >&2; cat next.deb`)
	})

	builders = map[string]func() ([]byte, error){
		currentPackage:  buildCurrent,
		nextPackage:     buildNext,
		releasedPackage: builderOf(release),
		tooOldPackage:   builderOf(testcluster.ReleaseOf("0.16.0")),
		lastPackage:     builderOf(testcluster.LastRelease()),
	}
)

// builderOf keeps the package of a release in the cache, beside the release's source.
func builderOf(release testcluster.Release) func() ([]byte, error) {
	return sync.OnceValues(func() ([]byte, error) {
		source, err := release.Source()
		if err != nil {
			return nil, err
		}
		return build(source, nil, `if [ ! -e "$PWD.deb" ]; then
				cmd/syllecta/packaging/build.sh >&2; mv "$OUT"/*.deb "$PWD.$$"; mv "$PWD.$$" "$PWD.deb"
			fi
			cat "$PWD.deb"`)
	})
}

// build runs commands that print a package. They can use the temporary directory $OUT.
func build(dir string, input []byte, commands string) ([]byte, error) {
	var log bytes.Buffer
	cmd := exec.Command("bash", "-ec", `umask 022; export OUT; OUT=$(mktemp -d); trap 'rm -rf "$OUT"' EXIT; `+commands)
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(input), &log
	cmd.Env = append(cmd.Environ(), "ONLY=deb", "ARCH="+runtime.GOARCH)
	deb, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("building a package in %s: %w\n%s", dir, err, &log)
	}
	return deb, nil
}

// download puts a package into admin's home on the operator's machine and on the others, and returns its name.
func (s *site) download(name string, others ...string) string {
	s.t.Helper()
	deb, err := builders[name]()
	assert.Must(s.t, err)
	for _, machine := range append([]string{operator}, others...) {
		s.write(machine, operatorHome+"/"+name, deb)
	}
	return name
}

// install installs a package on one machine after the other, and returns apt's output. A question of dpkg fails the test.
func (s *site) install(name string, machines ...string) (out string) {
	s.t.Helper()
	s.download(name, machines...)
	for _, machine := range machines {
		out += s.sh(machine, "sudo apt-get install -y --allow-downgrades "+operatorHome+"/"+name)
	}
	return out
}
