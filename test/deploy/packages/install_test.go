package packages

import (
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	// version is none that the source has, so it shows that build.sh passes its argument on to every package.
	version       = "9.8.7-rc.1"
	pythonVersion = "9.8.7rc1"

	stem    = "syllecta_" + version + "_linux_" + runtime.GOARCH
	wheel   = "syllecta-" + pythonVersion + "-py3-none-any.whl"
	tarball = "syllecta-" + version + ".tgz"

	goReadme     = "api/client/README.md"
	jsReadme     = "api/client/js/README.md"
	pythonReadme = "api/client/python/README.md"

	pnpm = "pnpm@12.30.1"
)

func TestInstall(t *testing.T) {
	dist := t.TempDir()
	build := newShell(t, "OUT="+dist, "ARCH="+runtime.GOARCH, "ONLY=archive deb sbom image wheel npm site")
	build.run(buildScript + " " + version)
	build.run(`cd "$OUT" && sha256sum --check SHA256SUMS`)
	if private := build.run(`find "$OUT" -mindepth 1 ! -perm -o=r -o -mindepth 1 -type d ! -perm -o=x`); private != "" {
		t.Errorf("other users cannot read:\n%s", private)
	}
	clone := commitWorkingTree(t)

	// The clients talk to a cluster of the archive's binary.
	archive := newShell(t)
	archive.run("tar --strip-components=1 -xf " + filepath.Join(dist, stem+".tar.gz"))
	cluster := startCluster(t, archive.dir+"/syllecta")

	way := func(name string, tools []string, install func(*testing.T, shell)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testcluster.Need(t, tools...)
			install(t, newShell(t, append(newTenant(t, cluster), "DIST="+dist, "CHECKOUT="+clone)...))
		})
	}
	python, node := []string{"python3"}, []string{"npm"}

	// The slowest way comes first, so that the others run beside it.
	way("go install", nil, func(t *testing.T, sh shell) {
		testcluster.Nightly(t)
		sh = withGoModulesFrom(sh, clone)
		sh.run(`GOBIN=$PWD/published go install github.com/syllecta/syllecta/cmd/syllecta@latest; published/syllecta version`)
		sh.run(`export GOBIN=$PWD; cd "$CHECKOUT"; ` + documented(t, "README.md", "CGO_ENABLED=0 go install "))
		checkBinary(t, sh.dir+"/syllecta")
	})
	way("go get", nil, func(t *testing.T, sh shell) {
		testcluster.Nightly(t)
		sh = withGoModulesFrom(sh, clone)
		sh.run("go mod init example.com/shop; go get github.com/syllecta/syllecta/api/client")
		checkClient(sh, "main.go", "go run .")
	})
	way("go mod edit", nil, func(t *testing.T, sh shell) {
		sh = sh.with("GOPROXY=" + startForbiddingProxy(t))
		sh.run(`ln -s "$CHECKOUT" ../syllecta; go mod init example.com/shop; cp ` + programs + "/main.go .")
		commands := regexp.MustCompile(`(?m)^go (mod|get) .*`).FindAllString(read(t, checkout+"/"+goReadme), -1)
		sh.run(strings.Join(commands, "\n"))
		checkClient(sh, "main.go", "go run .")
	})

	way("a machine with only Go", []string{"dpkg-deb"}, func(t *testing.T, sh shell) {
		testcluster.Nightly(t)
		checkBuildWithOnlyGo(t, sh)
	})
	way("the same bytes on a Mac with a later Go", []string{"python3", "shasum"}, func(t *testing.T, sh shell) {
		testcluster.Nightly(t)
		checkBuildOnAMac(t, sh)
	})
	way("archive", nil, func(t *testing.T, sh shell) {
		sh.expect("syllecta "+version+" ", archive.dir+"/syllecta version")
		checkJob(sh, archive.dir+"/syllecta")
		checkManual(t, archive.dir, shippedPages(t)...)
		checkSite(t, archive.dir+"/html")
		checkLicences(t, archive.dir)
		checkSum(t, dist, stem+".tar.gz")
		checkSum(t, dist, stem+".cdx.json")
	})
	way("deb", []string{"dpkg"}, func(t *testing.T, sh shell) {
		// --unpack runs no script of this package, and --root gives dpkg a database of its own.
		sh.run(`mkdir -p var/lib/dpkg; PATH=$PATH:/usr/sbin:/sbin dpkg --root="$PWD" --log=log --force-not-root --path-include='*' ` +
			`--unpack "$DIST"/` + stem + ".deb")
		sh.expect("syllecta "+version+" ", "usr/bin/syllecta version")
		checkBinary(t, sh.dir+"/usr/bin/syllecta")
		checkManual(t, sh.dir+"/usr/share/doc/syllecta", shippedPages(t)...)
		checkSite(t, sh.dir+"/usr/share/doc/syllecta/html")
		checkSum(t, dist, stem+".deb")
	})
	way("deb with its scripts", []string{"dpkg", "unshare", "systemd-sysusers"}, func(t *testing.T, sh shell) {
		testcluster.Nightly(t)
		testcluster.NeedRoot(t)
		const private = "unshare --mount --propagation private "
		if out, err := sh.command(private + programs + "/overlay.sh true").CombinedOutput(); err != nil {
			testcluster.Missing(t, "this test needs overlayfs: %v: %s", err, out)
		}
		sh.expect("root:syllecta 750", private+programs+`/overlay.sh sh -ec '
			dpkg --no-triggers --install "$DIST"/`+stem+`.deb
			stat -c "%U:%G %a" /etc/syllecta
			runuser -u syllecta -- /usr/bin/syllecta version
			dpkg --no-triggers --purge syllecta
			test ! -e /usr/share/doc/syllecta'`)
	})

	// The environments borrow the machine's pip, because a copy takes seconds.
	const venv, activate = "python3 -m venv --without-pip --system-site-packages venv; ", ". venv/bin/activate; "
	checkPython := func(sh shell) {
		sh.expect("/venv/lib/", activate+"python3 -c 'import syllecta; print(syllecta.__file__)'")
		checkClient(sh, "main.py", activate+"python3 main.py")
	}
	way("wheel", python, func(t *testing.T, sh shell) {
		sh.run(venv + activate + `ln -s "$DIST" dist; ` + withVersion(documented(t, pythonReadme, "python3 -m pip install dist/"), pythonVersion))
		checkPython(sh)
		site := strings.TrimSpace(sh.run("echo $PWD/venv/lib/python*/site-packages"))
		checkManual(t, site+"/syllecta-"+pythonVersion+".dist-info", "METADATA")
		checkSum(t, dist, wheel)
	})
	way("pip from git", python, func(t *testing.T, sh shell) {
		sh.run(venv + activate + documented(t, pythonReadme, `python3 -m pip install "git+`))
		checkPython(sh)
	})
	way("pip from a checkout", python, func(t *testing.T, sh shell) {
		sh.run(venv + activate + `cd "$CHECKOUT"; ` + documented(t, pythonReadme, "python3 -m pip install ./"))
		checkPython(sh)
	})

	const project = "echo {} >package.json; "
	way("npm tarball", node, func(t *testing.T, sh shell) {
		out := sh.run(project + `mkdir checkout; ln -s "$DIST" checkout/dist; CHECKOUT=$PWD/checkout; ` +
			withVersion(documented(t, jsReadme, `npm install "$CHECKOUT/dist/`), version))
		if strings.Contains(out, "install script") {
			t.Errorf("npm warns about an install script:\n%s", out)
		}
		// Older versions of npm do not warn, so the manifest is checked, too.
		sh.expect("scripts: undefined", `node -p '"scripts: " + JSON.stringify(require("syllecta/package.json").scripts)'`)
		sh.expect(version, `node -p 'require("syllecta/package.json").version'`)
		checkTypeScript(sh)
		checkManual(t, sh.dir+"/node_modules/syllecta", "README.md")
		checkSum(t, dist, tarball)
	})
	way("pnpm from git", node, func(t *testing.T, sh shell) {
		testcluster.Nightly(t)
		sh.run(project + `pnpm() { npx --yes ` + pnpm + ` "$@" --store-dir "$PWD/store" --config.cache-dir="$PWD/cache"; }; ` +
			documented(t, jsReadme, "pnpm add "))
		checkTypeScript(sh)
	})
}

// checkBuildWithOnlyGo hides Python and Node behind programs that fail. The other packages must equal those in $DIST, but for the site.
func checkBuildWithOnlyGo(t *testing.T, sh shell) {
	sh = sh.with("OUT=dist", "ARCH="+runtime.GOARCH, "ONLY=")
	sh.run("mkdir bin; for tool in python3 node npm; do ln -s /bin/false bin/$tool; done")
	build := "PATH=$PWD/bin:$PATH " + buildScript + " " + version
	out := sh.run(build)
	for _, want := range []string{"left out " + wheel, "left out " + tarball, "the wheel needs python3", "left out the site"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	for _, name := range []string{stem + ".tar.gz", stem + ".deb", stem + ".cdx.json"} {
		checkSum(t, sh.dir+"/dist", name)
	}
	sh.with("stem=" + stem).run(`cmp {"$DIST",dist}/$stem.cdx.json
		unpack() { dpkg-deb --extract "$1/$stem.deb" $2; tar -C $2 -xf "$1/$stem.tar.gz"; }
		unpack "$DIST" with; unpack dist without
		rm -r with/{$stem,usr/share/doc/syllecta}/html
		diff -r with without`)
	for _, artefact := range []string{"wheel", "npm", "site"} {
		if out, err := sh.command("ONLY=" + artefact + " " + build).CombinedOutput(); err == nil {
			t.Errorf("ONLY=%s succeeded without its tools:\n%s", artefact, out)
		}
	}
}

// checkBuildOnAMac builds with the stand-ins of testdata/mac, and without GNU's tar and sha256sum. The files must equal those in $DIST.
func checkBuildOnAMac(t *testing.T, sh shell) {
	binary := strings.TrimSpace(sh.run(`echo "$DIST"/image/` + runtime.GOARCH + "/usr/bin/syllecta"))
	linux, err := buildinfo.ReadFile(binary)
	assert.Must(t, err)
	sh = sh.with("OUT=dist", "ARCH="+runtime.GOARCH, "ONLY=archive deb", "LINUX_GOTOOLCHAIN="+strings.Fields(linux.GoVersion)[0])
	sh.expect("uses GOTOOLCHAIN=go1.", `mkdir bin; cp `+programs+`/mac/* bin
		for dir in ${PATH//:/ }; do ln -s "$dir"/* bin 2>/dev/null || true; done
		ln -sf "$(python3 -c 'import sys; print(sys.executable)')" bin/python3
		rm bin/tar bin/sha256sum
		LINUX_PATH=$PATH GOTOOLCHAIN=auto PATH=$PWD/bin `+buildScript+" "+version)
	for _, name := range []string{stem + ".tar.gz", stem + ".deb"} {
		sh.run(`cmp {"$DIST",dist}/` + name)
		checkSum(t, sh.dir+"/dist", name)
	}
}

// startForbiddingProxy returns a GOPROXY that responds with 403 for this module, as a company's proxy does for an unknown one.
// It sends the go command to the user's proxy for all other modules.
func startForbiddingProxy(t *testing.T) string {
	t.Helper()
	setting, err := exec.Command("go", "env", "GOPROXY").Output()
	assert.Must(t, err)
	users := regexp.MustCompile(`^[^,|\s]*`).FindString(string(setting))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/github.com/syllecta/") {
			http.Error(w, "this module is not approved", http.StatusForbidden)
			return
		}
		http.Redirect(w, r, strings.TrimSuffix(users, "/")+r.URL.EscapedPath(), http.StatusFound)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// withGoModulesFrom makes the go command fetch this module from a local repository. It gets a module cache of its own, which is
// filled from the user's, so that the user's never holds an invented version.
func withGoModulesFrom(sh shell, clone string) shell {
	sh.t.Helper()
	settings, err := exec.Command("go", "env", "GOMODCACHE", "GOPROXY").Output()
	assert.Must(sh.t, err)
	cache, proxy, _ := strings.Cut(strings.TrimSpace(string(settings)), "\n")
	return sh.with(
		"GOMODCACHE="+sh.t.TempDir(), "GOFLAGS=-modcacherw "+sharedGoFlags, "GOPRIVATE=github.com/syllecta",
		"GOPROXY=file://"+cache+"/cache/download,"+strings.TrimSuffix(proxy, ",direct"),
		"GOSUMDB=off", // the user's cache was checked when it was filled
		"GIT_CONFIG_COUNT=3",
		"GIT_CONFIG_KEY_0=url.file://"+clone+".insteadOf", "GIT_CONFIG_VALUE_0="+repository,
		"GIT_CONFIG_KEY_1=protocol.allow", "GIT_CONFIG_VALUE_1=never",
		"GIT_CONFIG_KEY_2=protocol.file.allow", "GIT_CONFIG_VALUE_2=always",
	)
}

// commitWorkingTree returns a new repository with the files of the checkout, whether they are committed there or not.
func commitWorkingTree(t *testing.T) string {
	t.Helper()
	sh := newShell(t, "GIT_CONFIG_GLOBAL="+os.DevNull)
	sh.run(`git init --quiet --initial-branch=main
		git --work-tree="$SOURCE" add --all
		git -c user.name=test -c user.email=test@syllecta.invalid commit --quiet --message=test
		git checkout --quiet .`)
	return sh.dir
}

func checkSum(t *testing.T, dist, name string) {
	t.Helper()
	line := fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(read(t, dist+"/"+name))), name)
	if sums := read(t, dist+"/SHA256SUMS"); !strings.Contains(sums, line) {
		t.Errorf("SHA256SUMS lacks %sIt has:\n%s", line, sums)
	}
}
