package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/api/client"
)

// loneNode is a cluster of one node, on which the benchmark measures the use of memory and disk. One node is enough, because
// each node of a larger cluster stores the same data.
type loneNode struct {
	*ourCluster
	client   *client.Client
	progress io.Writer
}

func startLoneNode(ctx context.Context, s *syllecta, dir string, progress io.Writer, args ...string) (*loneNode, error) {
	c, err := s.startNodes(ctx, dir, 1, false, args...)
	if err != nil {
		return nil, err
	}
	n := &loneNode{ourCluster: c, progress: progress}
	if n.client, err = client.New(client.WithServers(c.urls...), client.WithAPIKey(c.apiKey)); err != nil {
		n.stop()
		return nil, err
	}
	return n, nil
}

func (n *loneNode) stop() { stopAll(n.servers) }

// footprint holds the resources that a process has used since its start.
type footprint struct {
	cpu                    time.Duration
	resident, peak, output int64 // in bytes; output counts the writes to files and sockets
}

func (n *loneNode) footprint() (f footprint, err error) {
	pid := n.servers[0].cmd.Process.Pid
	status, errStatus := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	counters, errCounters := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	var cpu unix.Timespec
	if err := errors.Join(errStatus, errCounters, unix.ClockGettime(cpuClock(pid), &cpu)); err != nil {
		return f, fmt.Errorf("%w: %s", err, n.servers[0].logTail())
	}
	return footprint{
		cpu:      time.Duration(cpu.Nano()),
		resident: procField(status, "VmRSS") << 10,
		peak:     procField(status, "VmHWM") << 10,
		output:   procField(counters, "wchar"),
	}, nil
}

// procField returns the number in a line such as "VmRSS: 12 kB", or 0.
func procField(text []byte, name string) int64 {
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == name+":" {
			number, _ := strconv.ParseInt(words[1], 10, 64) // 0 if the word is not a number
			return number
		}
	}
	return 0
}

// eachFile visits the files below dir. It visits a file with several hard links only once. The node may remove files
// meanwhile.
func eachFile(dir string, visit func(path string, bytes int64)) {
	seen := make(map[uint64]bool)
	filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var s unix.Stat_t
		if err == nil && e.Type().IsRegular() && unix.Stat(path, &s) == nil && !seen[s.Ino] {
			seen[s.Ino] = true
			visit(path, s.Blocks*512)
		}
		return nil
	})
}

func (n *loneNode) diskBytes() (sum int64) {
	eachFile(n.servers[0].dir, func(_ string, bytes int64) { sum += bytes })
	return sum
}

// evict takes the node's files out of the page cache.
func (n *loneNode) evict() {
	eachFile(n.servers[0].dir, func(path string, _ int64) {
		if f, err := os.Open(path); err == nil {
			unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
			f.Close()
		}
	})
}

// revive kills the node and starts it again. It returns the footprint that the new process has as soon as it is ready.
func (n *loneNode) revive(ctx context.Context) (footprint, error) {
	old := n.servers[0]
	old.cmd.Process.Signal(syscall.SIGKILL)
	old.awaitExit(stopPatience)
	s, err := startServer(old.plan)
	if err != nil {
		return footprint{}, err
	}
	n.servers[0] = s
	if err := awaitServing(ctx, n.servers, func(ctx context.Context) error { return allReady(ctx, n.urls) }); err != nil {
		return footprint{}, err
	}
	return n.footprint()
}

// restart kills the node and starts it again. It returns how much CPU time the new process uses until it is ready, and how
// much until it is at rest. A process is at rest once it has used at most 1/50 of a core for two seconds.
func (n *loneNode) restart(ctx context.Context) (untilReady, untilRest time.Duration, err error) {
	const window, restShare = 2 * time.Second, 50
	f, err := n.revive(ctx)
	untilReady = f.cpu
	for err == nil && ctx.Err() == nil && f.cpu-untilRest > window/restShare {
		untilRest = f.cpu
		time.Sleep(window)
		f, err = n.footprint()
	}
	return untilReady, untilRest, err
}

// watch regularly prints the progress of count, and the node's use of CPU and memory, until stop is called.
func (n *loneNode) watch(what string, count *atomic.Int64, total int) (stop func()) {
	const reportEvery = 10 * time.Second
	stopped := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			before, _ := n.footprint() // the caller notices a dead node
			was := count.Load()
			began := time.Now()
			select {
			case <-stopped:
				return
			case <-time.After(reportEvery):
			}
			f, _ := n.footprint()
			is := count.Load()
			seconds := time.Since(began).Seconds()
			fmt.Fprintf(n.progress, "%s: %d of %d %s, %.0f a second; the node takes %.2f cores and %s MB\n",
				time.Now().Format(time.TimeOnly), is, total, what,
				float64(is-was)/seconds, (f.cpu-before.cpu).Seconds()/seconds, megabytes(f.resident))
		}
	})
	return func() {
		close(stopped)
		watcher.Wait()
	}
}

// fill calls the function `do` for each number i with from ≤ i < to, on `workers` goroutines. Numbers that are equal modulo
// `workers` run on the same goroutine.
func (n *loneNode) fill(ctx context.Context, from, to, workers int, do func(context.Context, int) error) error {
	var stored atomic.Int64
	stored.Store(int64(from))
	defer n.watch("stored", &stored, to)()
	group, ctx := errgroup.WithContext(ctx)
	for worker := range workers {
		group.Go(func() error {
			for i := from + worker; i < to; i += workers {
				if err := do(ctx, i); err != nil {
					return fmt.Errorf("%w: %s", err, n.servers[0].logTail())
				}
				stored.Add(1)
			}
			return nil
		})
	}
	return group.Wait()
}

func megabytes(bytes int64) string { return number(float64(bytes) / 1e6) }
