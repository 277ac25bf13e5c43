package judge

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// process is one of the worker processes that run a subject, which is a client or middleware under test. It keeps its
// name and its gateway (its proxy to the cluster) when it is restarted.
type process struct {
	name    string
	subject *subject
	command []string
	lease   time.Duration
	env     []string
	gateway gateway
	current atomic.Pointer[life]

	mu               sync.Mutex // guards calls and mostCalls; lock it before wire.mu
	calls, mostCalls int
}

// life is one run of a process.
type life struct {
	*testcluster.Process
	jobs io.Writer
	url  string
}

func (p *process) logFile() string {
	return p.subject.dir + "/" + p.subject.name + "-" + p.name + ".log"
}

// start starts the worker, and waits until it takes jobs.
func (p *process) start() error {
	s := p.subject
	l := new(life)
	command := p.command
	ready := make(chan string, 1)
	if s.isProxy() {
		free, err := testcluster.FreeAddresses(1)
		if err != nil {
			return err
		}
		l.url = "http://" + free[0]
		flags := []string{"--listen", free[0], "--upstream", s.service.URL, "--lease", p.lease.String()}
		command = slices.Concat(command, flags)
	}
	log, err := os.OpenFile(p.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	events, out, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	in, jobs, err := os.Pipe()
	if err != nil {
		return err
	}
	defer in.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = p.env
	cmd.Stdout = out
	cmd.Stderr = log
	l.jobs = jobs
	s.background.Go(func() {
		defer events.Close()
		defer jobs.Close()
		p.read(events, ready)
	})
	l.Process, err = testcluster.StartProcess(cmd, "", func(start func() error) error {
		cmd.Stdin = in
		return start()
	})
	if err != nil {
		return err
	}
	isReady := testcluster.Holds(func() bool {
		select {
		case l.url = <-ready:
			return true
		default:
			if l.HasExited() {
				return true
			}
			return s.isProxy() && listens(l.url)
		}
	})
	p.current.Store(l)
	if !isReady || l.HasExited() {
		text, _ := os.ReadFile(p.logFile())
		return fmt.Errorf("%v did not start:\n%s", command, text)
	}
	return nil
}

func listens(url string) bool {
	c, err := net.Dial("tcp", url[len("http://"):])
	return err == nil && c.Close() == nil
}

// read records the events that the worker prints, until the worker ends. The package comment describes them.
func (p *process) read(events io.Reader, ready chan<- string) {
	for lines := bufio.NewScanner(events); lines.Scan(); {
		var line struct {
			Event       kind
			Call, Value string
			At          float64
			Fence       uint64
		}
		if json.Unmarshal(lines.Bytes(), &line) != nil || line.Event == "" {
			continue // the proxy's own output
		}
		if line.Event == "ready" {
			ready <- line.Value
			continue
		}
		c := p.subject.callNamed(line.Call)
		reported := time.UnixMicro(int64(line.At * 1000)).Sub(epoch)
		// The TypeScript worker rounds its times up, but an event must not appear to follow the checker's reaction to it.
		at := min(reported, now())
		e := event{at: at, kind: line.Event, fence: line.Fence, detail: line.Value}
		c.note(e)
		switch {
		case e.kind == began && c.block > 0:
			p.subject.timeline.add(span{"blocked", p.name, at, at + c.block})
		case e.kind == returned || e.kind == failed:
			c.outcome <- e
		}
	}
}

// restart kills the process with SIGKILL, and starts it again.
func (p *process) restart() {
	defer p.subject.timeline.begin(killed, p.name)()
	p.current.Load().Kill()
	if err := p.start(); err != nil {
		p.subject.t.Error(err)
	}
}

// pause sends SIGSTOP, and waits until the process has stopped. Only then does it record the start of the pause in the
// timeline.
//
// That time must be exact, because the check mayBegin depends on it. The check accepts work that begins after its lease has
// expired only if the process was stopped while it still held the lease.
func (p *process) pause() (resume func()) {
	l := p.current.Load()
	l.Signal(syscall.SIGSTOP)
	testcluster.Holds(func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", l.PID()))
		return err != nil || bytes.Contains(stat, []byte(") T "))
	})
	end := p.subject.timeline.begin(paused, p.name)
	return func() {
		l.Signal(syscall.SIGCONT)
		end()
	}
}

// count notes that a call begins or ends.
func (p *process) count(change int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls += change
	p.mostCalls = max(p.mostCalls, p.calls)
}

func (p *process) load() load {
	w := &p.gateway.wire
	p.mu.Lock()
	defer p.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	return load{p.name, p.mostCalls, w.mostOpen, w.dialsPerSecond}
}
