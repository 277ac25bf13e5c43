//go:build containers

package containers

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var keepFlag = flag.Bool("keep", false, "keep each lab after its test, until Ctrl-C; use it with -v and -timeout=0")

// patience ends commands that hang and waits that are in vain, so that the test fails with the state of the lab.
const patience = 5 * time.Minute

// The boxes of lab.sh in which a test runs commands.
const (
	kubernetesBox = "hub"
	dockerBox     = "docker"
)

var (
	labScript string
	// buildsDir holds the files of the images, which all labs share.
	buildsDir string
)

func TestMain(m *testing.M) {
	flag.Parse()
	testcluster.CleanEnvironment()
	var err error
	if labScript, err = filepath.Abs("lab.sh"); err != nil {
		panic(err)
	}
	if buildsDir, err = os.MkdirTemp("", "syllecta-images"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(buildsDir)
	m.Run()
}

// lab is a Docker, and perhaps a Kubernetes, that belong to one test. lab.sh makes them.
type lab struct {
	t   *testing.T
	dir string
	// box is where commands and clients run.
	box string
	// home is the operator's working directory.
	home string
	// installed is the build whose binary the operator has.
	installed *build
}

// newLab gives Kubernetes that many machines. Without machines, the test works on Docker's machine.
func newLab(t *testing.T, machines int) *lab {
	t.Helper()
	l := &lab{t: t, box: kubernetesBox, home: t.TempDir(), installed: current}
	if machines == 0 {
		l.box = dockerBox
	}
	var log bytes.Buffer
	cmd := exec.Command(labScript, "open", strconv.Itoa(machines))
	cmd.Stderr = &log
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true} // the script must outlive a kill of the tests' process group, to remove the lab
	input, err := cmd.StdinPipe()
	assert.Must(l.t, err)
	output, err := cmd.StdoutPipe()
	assert.Must(l.t, err)
	assert.Must(l.t, cmd.Start())
	t.Cleanup(func() {
		input.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("lab.sh: %v\n%s", err, &log)
		}
	})
	assert.Must(l.t, current.make()) // while the lab starts
	line, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		t.Fatalf("the lab did not open: %v", err)
	}
	l.dir = strings.TrimSpace(line)
	t.Cleanup(l.beforeClosing)
	return l
}

func (l *lab) beforeClosing() {
	if l.t.Failed() {
		state := "docker compose ps --all; docker compose logs --tail 30"
		if l.box == kubernetesBox {
			state = `kubectl get nodes,pods,pvc --output wide; kubectl get events | tail -n 20
				timeout 30 kubectl logs --selector app.kubernetes.io/name=syllecta --prefix --tail 30 --ignore-errors`
		}
		out, _ := l.try("set +e; " + state)
		l.t.Log(out)
	}
	if *keepFlag {
		l.t.Logf("enter the lab with: env -C %s %s %s %s bash", l.home, labScript, l.box, l.dir)
		interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		defer stop()
		<-interrupted.Done()
	}
}

// do calls a verb of lab.sh.
func (l *lab) do(verb, argument string) {
	l.t.Helper()
	if out, err := exec.Command(labScript, verb, l.dir, argument).CombinedOutput(); err != nil {
		l.t.Fatalf("lab.sh %s %s: %v\n%s", verb, argument, err, out)
	}
}

// try runs a script as the operator, until its first command that fails.
func (l *lab) try(script string) (string, error) {
	seconds := fmt.Sprint(patience.Seconds())
	cmd := exec.Command(labScript, l.box, l.dir, "timeout", seconds, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir = l.home
	cmd.WaitDelay = time.Second // a script that fails may leave a process behind, which keeps the output open
	cmd.Env = append(cmd.Environ(), "PATH="+l.installed.binDir()+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s\n%w; the output is\n%s", script, err, out)
	}
	return string(out), nil
}

// sh runs a script that must succeed, and returns its output.
func (l *lab) sh(script string) string {
	l.t.Helper()
	began := time.Now()
	out, err := l.try(script)
	assert.Must(l.t, err)
	l.t.Logf("%s\n%s(%.1f s)", strings.TrimSpace(script), out, time.Since(began).Seconds())
	return out
}

// await repeats a script until its output contains a text.
func (l *lab) await(script, want string) {
	l.t.Helper()
	deadline := time.Now().Add(patience)
	for {
		out, _ := l.try(script)
		if strings.Contains(out, want) {
			return
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("%s: got\n%s\nwant %q in it", script, out, want)
		}
		time.Sleep(time.Second) // each try starts several processes, which take CPU time from the nodes
	}
}

// dial connects to an IP address from the network of the lab's box.
func (l *lab) dial(ctx context.Context, address string) (net.Conn, error) {
	var conn net.Conn
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // so that no other goroutine gets the thread, which stays in that network
		err := l.enterNetwork()
		if err == nil {
			conn, err = new(net.Dialer).DialContext(ctx, "tcp4", address)
		}
		done <- err
	}()
	err := <-done
	return conn, err
}

// enterNetwork moves the calling thread into the network of the lab's box.
func (l *lab) enterNetwork() error {
	boxes := []string{kubernetesBox}
	if l.box == dockerBox {
		boxes = append(boxes, dockerBox) // the id of its process is valid only inside the hub
	}
	process := ""
	for _, box := range boxes {
		pid, err := os.ReadFile(filepath.Join(l.dir, box+".pid"))
		if err != nil {
			return err
		}
		if process != "" {
			process += "/root"
		}
		process += "/proc/" + strings.TrimSpace(string(pid))
	}
	network, err := os.Open(process + "/ns/net")
	if err != nil {
		return err
	}
	defer network.Close()
	return unix.Setns(int(network.Fd()), unix.CLONE_NEWNET)
}
