package manual

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// site stands for the machines node1 to node9, which have the Debian package. Each machine is a directory and a port of each
// kind. page_test.go runs the manual's commands on them.
type site struct {
	t       *testing.T
	dir     string
	base    int    // see testcluster.FreeBlock
	systemd string // the URL at which the stand-ins for systemctl reach this process
	user    int    // the id of the user syllecta; see separateUsers

	mu        sync.Mutex
	processes map[string]*testcluster.Process // by machine
}

// sitePorts are the ports that the manual names, in the order of the ranges of testcluster.FreeBlock.
var sitePorts = []string{"4000", "4100", "4200", "6380"}

// siteEnvironment lets nodes join quickly, and keeps a busy machine from causing elections and shutdowns.
var siteEnvironment = []string{"SYLLECTA_PROMOTE_AFTER=200ms", "SYLLECTA_RAFT_MULTIPLIER=3", "SYLLECTA_STORE_DEADLINE=1m"}

const (
	siteSettings = "/etc/syllecta/syllecta.toml"
	siteDefaults = "/etc/default/syllecta"
	// siteAdmin is how the manual's pages reach the node of their machine.
	siteAdmin = "export SYLLECTA_SERVER=https://localhost:4000 SYLLECTA_CA_FILE=/etc/syllecta/ca.pem SYLLECTA_ADMIN_TOKEN_FILE=/etc/syllecta/admin-token\n"
)

// newSite returns machines on which the package was installed, and nothing else was done.
func newSite(t *testing.T) *site {
	t.Helper()
	testcluster.Long(t)
	t.Parallel()
	testcluster.Need(t, "bash", "curl")
	s := &site{t: t, dir: t.TempDir(), base: testcluster.FreeBlock(t), user: os.Getuid(), processes: map[string]*testcluster.Process{}}
	s.must(os.Mkdir(s.home(), 0o700))
	for n := 1; n <= 9; n++ {
		machine := fmt.Sprint("node", n)
		for _, dir := range []string{"/etc/syllecta", "/etc/default", "/var/lib", "/var/backups", "/root"} {
			s.must(os.MkdirAll(s.path(machine, dir), 0o750))
		}
		s.must(os.WriteFile(s.path(machine, siteSettings), []byte(s.localize(machine, s.packaged("syllecta.toml"))), 0o600))
	}
	server := httptest.NewServer(http.HandlerFunc(s.serveSystemctl))
	s.systemd = server.URL
	t.Cleanup(func() {
		server.Close()
		for machine, p := range s.processes {
			p.Kill()
			if log := s.log(machine); t.Failed() {
				t.Logf("--- end of the log of %s\n%s", machine, log[max(0, len(log)-harness.LogTailBytes):])
			}
		}
	})
	return s
}

// newSiteWithCluster returns a site whose first machines are a ready cluster with TLS and the tenant shop. The settings are
// further lines of syllecta.toml. The working directory has the CA in tls/, and the tenant's API key in api-key.
func newSiteWithCluster(t *testing.T, size int, settings ...string) *site {
	t.Helper()
	s := newSite(t)
	s.startCluster(size, settings...)
	return s
}

// startCluster does the work of newSiteWithCluster.
func (s *site) startCluster(size int, settings ...string) {
	s.t.Helper()
	var machines, certificates, join []string
	for n := 1; n <= size; n++ {
		machine := fmt.Sprint("node", n)
		machines, certificates, join = append(machines, machine), append(certificates, machine+"="+machine), append(join, `"`+machine+`:4100"`)
	}
	s.sh("node1", "syllecta tls init "+strings.Join(certificates, " "))
	// These are the lines that the packaged file offers for three nodes.
	offered := regexp.MustCompile(`(?m)^# ((?:(?:http|raft|node|gossip)_\w+|admin_token_file|kek_file) = "[^"].*)`).FindAllStringSubmatch(s.packaged("syllecta.toml"), -1)
	lines := []string{"bootstrap = true"}
	if size > 1 {
		lines = []string{fmt.Sprint("bootstrap_expect = ", size), "join = [" + strings.Join(join, ", ") + "]"}
	}
	for _, line := range offered {
		lines = append(lines, line[1])
	}
	for _, machine := range machines {
		s.sh(machine, fmt.Sprintf(`cp tls/{ca.pem,gossip.key,admin-token,kek} /etc/syllecta/
			for end in pem key; do cp tls/%[1]s.$end /etc/syllecta/node.$end; cp tls/%[1]s-http.$end /etc/syllecta/http.$end; done
			echo '%[2]s' > %[3]s
			systemctl start --no-block syllecta`, machine, strings.Join(append(lines, settings...), "\n"), siteSettings))
	}
	for _, machine := range machines {
		s.sh(machine, "systemctl start syllecta")
	}
	s.await("node1", "syllecta tenant show shop || syllecta tenant create shop")
	s.await("node1", `syllecta key create --tenant shop --json | grep -o '"ck_[^"]*"' | tr -d '"' | awk 'length > 30' > api-key`)
}

// separateUsers makes the nodes that start from now on run without the rights of root, as the packaged ones do.
func (s *site) separateUsers() {
	s.t.Helper()
	testcluster.NeedRoot(s.t)
	s.user = 65534
	// The other user may be unable to reach the binary under test.
	s.sh("node1", fmt.Sprintf("cd %q; chmod 755 . ..; install -m 755 %q server; chown -R syllecta node?", s.dir, harness.Binary()))
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) packaged(name string) string {
	return string(harness.ReadFile(s.t, "../../cmd/syllecta/packaging/"+name))
}

// home is the working directory, which all machines share.
func (s *site) home() string { return filepath.Join(s.dir, "home") }

// path returns where a file of a machine really is.
func (s *site) path(machine, name string) string { return filepath.Join(s.dir, machine, name) }

func (s *site) log(machine string) string {
	text, _ := os.ReadFile(s.path(machine, "journal")) // a node that never ran has no log
	return string(text)
}

var (
	sitePath    = regexp.MustCompile(`(?:(?:root@)?(node\d):)?(/etc/syllecta|/etc/default|/var/lib/syllecta|/var/backups|/root/kek)`)
	siteAddress = regexp.MustCompile(`(node\d|localhost|127\.0\.0\.1|0\.0\.0\.0):(` + strings.Join(sitePorts, "|") + `)\b`)
	realAddress = regexp.MustCompile(`(localhost|127\.0\.0\.1):(\d{5})\b`)
)

// localize replaces the manual's paths and addresses, as a machine sees them, by the real ones.
func (s *site) localize(machine, text string) string {
	text = sitePath.ReplaceAllStringFunc(text, func(path string) string {
		m := sitePath.FindStringSubmatch(path)
		return s.path(cmp.Or(m[1], machine), m[2])
	})
	return siteAddress.ReplaceAllStringFunc(text, func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		owner := machine
		if strings.HasPrefix(host, "node") {
			owner = host
		}
		if host != "localhost" {
			host = "127.0.0.1"
		}
		return fmt.Sprint(host, ":", s.base+100*slices.Index(sitePorts, port)+int(owner[len("node")]-'0'))
	})
}

// generalize is the reverse of localize.
func (s *site) generalize(text string) string {
	text = regexp.MustCompile(regexp.QuoteMeta(s.dir)+`/node\d`).ReplaceAllString(text, "")
	return realAddress.ReplaceAllStringFunc(text, func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		offset, _ := strconv.Atoi(port)
		if offset -= s.base; offset < 0 || offset/100 >= len(sitePorts) || offset%100 > 9 {
			return address
		}
		if host != "localhost" {
			host = fmt.Sprint("node", offset%100)
		}
		return host + ":" + sitePorts[offset/100]
	})
}

// standIns replace the commands that need a real machine. The test's user stands for root.
const standIns = `set -aeo pipefail
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
hostname() { echo "$SITE_MACHINE"; }
scp() { local to=${*: -1} m; [[ $to =~ ^root@(node[0-9]):(.*/)node[0-9](/etc/.*) ]] && m=("${BASH_REMATCH[@]}") && to=${m[2]}${m[1]}${m[3]}; cp "${@:1:$#-1}" "$to"; }
chown() { local a=("$@") i; for i in "${!a[@]}"; do [[ ${a[i]} =~ ^(root|syllecta)(:syllecta)?$ ]] && a[i]=$SITE_USER; done; command chown "${a[@]}"; }
install() { local a=(); while [ $# -gt 0 ]; do case $1 in -o|-g) shift ;; *) a+=("$1") ;; esac; shift; done; command install "${a[@]}"; }
systemctl() { local out; out=$(curl -sS --noproxy '*' "$SITE_SYSTEMD/$SITE_MACHINE" -d "$*"); [ -z "$out" ] || { echo "$out" >&2; return 1; }; }
journalctl() { local n=+1; while [ $# -gt 0 ]; do [ "$1" != -n ] || n=$2; shift; done; tail -n "$n" "$SITE_JOURNAL"; }
`

// try runs commands on a machine, and returns all that they print. The manual's paths and addresses hold in both.
func (s *site) try(machine, commands string) (string, error) {
	// A file, unlike a pipe, does not make the test wait for a command that runs in the background.
	out, err := os.CreateTemp(s.dir, "output")
	s.must(err)
	defer out.Close()
	cmd := exec.CommandContext(s.t.Context(), "bash", "-c", standIns+s.localize(machine, commands))
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.home(), out, out
	cmd.Env = append(os.Environ(), "PATH="+s.programs()+":"+os.Getenv("PATH"), "HOME="+s.home(), "SITE_SYSTEMD="+s.systemd, fmt.Sprint("SITE_USER=", s.user),
		"SITE_MACHINE="+machine, "SITE_JOURNAL="+s.path(machine, "journal"), s.localize(machine, "SYLLECTA_SERVER=http://127.0.0.1:4000"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s.must(cmd.Start())
	if err = cmd.Wait(); syscall.Kill(-cmd.Process.Pid, 0) == nil {
		s.t.Cleanup(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	}
	return s.generalize(string(harness.ReadFile(s.t, out.Name()))), err
}

// programs returns a directory in which the binary under test has the name syllecta.
func (s *site) programs() string {
	if err := os.Symlink(harness.Binary(), filepath.Join(s.dir, "syllecta")); !errors.Is(err, os.ErrExist) {
		s.must(err)
	}
	return s.dir
}

// sh runs commands on a machine as its admin, and returns their output. They must succeed.
func (s *site) sh(machine, commands string) string {
	s.t.Helper()
	out, err := s.try(machine, siteAdmin+commands)
	if err != nil {
		s.t.Fatalf("on %s: %v\n%s\n%s", machine, err, commands, out)
	}
	return out
}

// await is like sh, but repeats the commands until they succeed.
func (s *site) await(machine, commands string) (out string) {
	s.t.Helper()
	if err := repeat(func() (err error) { out, err = s.try(machine, siteAdmin+commands); return err }); err != nil {
		s.t.Fatalf("on %s: %v\n%s\n%s", machine, err, commands, out)
	}
	return out
}

// process returns the last process of a machine's node, or nil.
func (s *site) process(machine string) *testcluster.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.processes[machine]
}

// serveSystemctl responds with nothing, or with the error.
func (s *site) serveSystemctl(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = s.systemctl(r.URL.Path[1:], string(body))
	}
	if err != nil {
		fmt.Fprintf(w, "systemctl %s: %v", body, err)
	}
}

// systemctl does what systemd does with the packaged unit, but never restarts a node by itself.
func (s *site) systemctl(machine, arguments string) error {
	verb, ours := strings.CutSuffix(strings.Replace(arguments, " --no-block", "", 1), " syllecta")
	verb = cmp.Or(map[string]string{"enable --now": "start", "disable --now": "stop"}[verb], verb)
	if !ours || !slices.Contains([]string{"start", "stop", "restart", "reload", "enable", "disable"}, verb) {
		return errors.New("the stand-in does not know these arguments")
	}
	p := s.process(machine)
	runs := p != nil && !p.HasExited()
	switch {
	case verb == "reload" && !runs:
		return errors.New("the node does not run")
	case verb == "reload":
		p.Signal(syscall.SIGHUP)
	case runs && (verb == "stop" || verb == "restart"):
		if p.Signal(syscall.SIGTERM); !p.AwaitExit() {
			return errors.New("the node does not stop")
		}
		runs = false
	}
	if verb != "start" && verb != "restart" {
		return nil
	}
	if !runs {
		if err := s.startNode(machine); err != nil {
			return err
		}
	}
	if strings.Contains(arguments, "--no-block") {
		return nil
	}
	return s.awaitReady(machine)
}

// startNode starts a node with the environment of the packaged unit. The node listens only on its machine's ports of loopback.
func (s *site) startNode(machine string) error {
	settings, err := os.ReadFile(s.path(machine, siteSettings))
	if err != nil {
		return err
	}
	// A file that was copied from another machine has that machine's paths.
	settings = regexp.MustCompile(regexp.QuoteMeta(s.dir)+`/node\d`).ReplaceAllLiteral(settings, []byte(s.path(machine, "")))
	if err := errors.Join(os.WriteFile(s.path(machine, siteSettings), settings, 0o600), os.MkdirAll(s.path(machine, "/var/lib/syllecta"), 0o700)); err != nil {
		return err
	}
	variables := "SYLLECTA_HTTP_ADDR=0.0.0.0:4000 SYLLECTA_RAFT_ADDR=0.0.0.0:4100 SYLLECTA_GOSSIP_ADDR=0.0.0.0:4200"
	for _, m := range regexp.MustCompile(`(?m)^Environment=(.*)`).FindAllStringSubmatch(s.packaged("syllecta.service"), -1) {
		variables += " " + strings.NewReplacer("%H", machine, "%S", "/var/lib").Replace(m[1])
	}
	defaults, _ := os.ReadFile(s.path(machine, siteDefaults)) // the unit allows the file to be absent
	cmd := exec.Command(harness.Binary(), "server", "--config", s.path(machine, siteSettings))
	cmd.Env = slices.Concat(os.Environ(), siteEnvironment, strings.Fields(s.localize(machine, variables)), strings.Fields(string(defaults)))
	p, err := testcluster.StartProcess(cmd, s.path(machine, "journal"), func(start func() error) error {
		if s.user != os.Getuid() {
			cmd.Path = filepath.Join(s.dir, "server")
			cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
			cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(s.user), Gid: uint32(s.user)}
		}
		return start()
	})
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.processes[machine] = p
	}
	return err
}

// awaitReady waits as systemd does for a unit of the type notify.
func (s *site) awaitReady(machine string) error {
	args := []string{"ready", "--wait", "1s", "--server", s.localize(machine, "http://127.0.0.1:4000")}
	if settings, _ := os.ReadFile(s.path(machine, siteSettings)); regexp.MustCompile(`(?m)^http_cert_file`).Match(settings) {
		args = append(args, "--ca-file", s.path(machine, "/etc/syllecta/ca.pem"))
		args[4] = strings.Replace(args[4], "http", "https", 1)
	}
	p := s.process(machine)
	err := repeat(func() error {
		cmd := exec.Command(harness.Binary(), args...)
		if out, err := cmd.CombinedOutput(); err != nil && !p.HasExited() {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	if p.HasExited() {
		return fmt.Errorf("the node has exited with %d", p.ExitCode())
	}
	return err
}
