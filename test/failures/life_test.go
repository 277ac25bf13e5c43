//go:build linux

package failures

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/diskspace"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
	"golang.org/x/sync/errgroup"
)

var (
	lifeRounds = flag.Int("life.rounds", 4, "TestLife: how often the disks are filled and emptied")
	lifeDisk   = flag.Int64("life.disk-mib", 256, "TestLife: the size of each disk; above 1024 it is an ext4 image")
	lifeMemory = flag.Uint64("life.memory-mib", uint64(400+24*runtime.NumCPU()), "TestLife: each node's limit of data; 0 is none")
	lifeTTL    = flag.Duration("life.ttl", 25*time.Second, "TestLife: how long after the beginning of a round its results expire")
	lifeOnly   = flag.String("life.only", "", "TestLife: the only kind of round: expiry, deletion, drain, tenant or small")
)

const (
	// recovery is how soon after the data is gone new work must be accepted, and the disks be half empty.
	recovery = 2 * time.Minute
	// maxFilesAtRest is far above the files of a node that keeps only a few results.
	maxFilesAtRest = 300
	lifeWriters    = 4
)

// TestLife fills three small disks until new work gets 507, troubles the full cluster with large replays and restarts, and takes
// the data away again, round after round. No node may exit by itself, every acknowledged result must be replayed throughout,
// and the cluster must recover by itself.
func TestLife(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	seed := cmp.Or(*harness.SeedFlag, rand.Uint64())
	t.Logf("-seed=%d", seed)
	l := newLife(t, seed)
	l.must(l.saveKeepsakes())

	var reading errgroup.Group
	reading.Go(func() error { return l.fail(l.replayThroughout(l.fork())) })
	defer func() {
		l.end(nil)
		if err := reading.Wait(); err != nil && !t.Failed() {
			t.Error(err)
		}
	}()

	// The first four rounds take each way to lose data once. Small results need the most time to fill a disk, so they come later.
	rounds := map[string]func() error{
		"expiry": l.expiryRound, "deletion": l.deletionRound, "drain": l.drainRound, "tenant": l.tenantRound, "small": l.smallRound,
	}
	kinds := []string{"expiry", "deletion", "drain", "tenant", "small"}
	l.random.Shuffle(4, func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	for i := range *lifeRounds {
		if i >= len(kinds) {
			kinds = append(kinds, kinds[l.random.IntN(len(rounds))])
		}
		kind := cmp.Or(*lifeOnly, kinds[i])
		if rounds[kind] == nil {
			t.Fatalf("-life.only: there is no round %q", kind)
		}
		l.round = fmt.Sprintf("%s-%d", kind, i+1)
		l.must(rounds[kind]())
		l.must(l.awaitRecovery())
		l.must(l.saveKeepsakes())
	}
	l.must(l.awaitScrubs())
	l.must(l.replayAll())
}

// life is the cluster of TestLife, and what it has acknowledged.
type life struct {
	t      *testing.T
	c      *harness.Cluster
	random *rand.Rand // only the test's goroutine uses it
	round  string     // also the scope of the round's results
	apiKey string
	target atomic.Int64 // the node that requests go to

	// ctx ends with the first fault that another goroutine finds, such as a node's exit.
	ctx context.Context
	end context.CancelCauseFunc
	// stopping has the processes that the test itself ends.
	stopping sync.Map

	lifeResults
	lifeEvents
	lifeUpkeep
}

func newLife(t *testing.T, seed uint64) *life {
	l := &life{t: t, random: rand.New(rand.NewPCG(seed, 0)), round: "start"}
	l.c = newClusterOnDisks(t, 3, func(t *testing.T, n *harness.Node) {
		n.DataLimit = *lifeMemory << 20
		if *lifeDisk <= 1024 {
			harness.MountInMemory(t, n, *lifeDisk<<20)
		} else {
			mountImage(t, n, *lifeDisk<<20)
		}
	}, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32", fmt.Sprintf("--max-record-body-bytes=%d", largestResult),
		"--scrub-after=3s", "--raft-multiplier=3") // six busy processes share the processors
	l.ctx, l.end = context.WithCancelCause(t.Context())
	for _, n := range l.c.Nodes {
		l.watch(n)
	}
	l.apiKey = l.c.NewTenant("shop", 0).Key
	l.addSource()
	return l
}

// fork returns choices for another goroutine.
func (l *life) fork() *rand.Rand { return rand.New(rand.NewPCG(l.random.Uint64(), 0)) }

// fail ends the life if err is a fault, and returns the first fault.
func (l *life) fail(err error) error {
	if err != nil {
		l.end(err)
	}
	if cause := context.Cause(l.ctx); cause != context.Canceled {
		return cause
	}
	return nil
}

func (l *life) must(err error) {
	l.t.Helper()
	if err := l.fail(err); err != nil {
		l.t.Fatalf("round %s: %v", l.round, err)
	}
}

// together runs work on that many goroutines, each with its own choices.
func (l *life) together(count int, work func(*rand.Rand) error) error {
	var group errgroup.Group
	for range count {
		random := l.fork()
		group.Go(func() error { return l.fail(work(random)) })
	}
	return group.Wait()
}

var lastWords = regexp.MustCompile(`(?m)^.*(fatal error|panic:| ERR |^syllecta: ).*$`)

// watch ends the life if the node's present process exits by itself.
func (l *life) watch(n *harness.Node) {
	go func(p *testcluster.Process) {
		select {
		case <-l.ctx.Done():
		case <-p.Exited:
			if _, expected := l.stopping.Load(p); !expected {
				log, _ := os.ReadFile(n.Log) // the exit is the fault, with or without its reason
				words := lastWords.FindAll(log, -1)
				l.end(fmt.Errorf("%s has exited by itself with code %d: %.600s", n.Name, p.ExitCode(), words[max(0, len(words)-3):]))
			}
		}
	}(n.Process)
}

// ask repeats a request at one node after another, until the leader responds to it.
func (l *life) ask(request func(*harness.Client) harness.Answer) (a harness.Answer) {
	testcluster.Holds(func() bool {
		at := l.target.Load()
		c := harness.NewClient(l.c.Nodes[at%3].URL(), l.apiKey)
		c.Bulk, c.Timeout = true, testcluster.Patience
		if a = request(c); a.Told() && a.Status != http.StatusTemporaryRedirect {
			return true
		}
		l.target.CompareAndSwap(at, at+1)
		return l.ctx.Err() != nil
	})
	return a
}

// waitUntil returns the last complaint of check, if that still has one at the deadline.
func (l *life) waitUntil(deadline time.Time, check func() error) error {
	for {
		err := check()
		if err == nil || time.Now().After(deadline) || l.ctx.Err() != nil {
			return err
		}
		time.Sleep(10 * testcluster.PollInterval)
	}
}

// errFilledEnough ends a fill before the disks are full. It is no refusal by the cluster.
var errFilledEnough = errors.New("the disks are as full as the round wants them")

// fill calls add until the cluster has refused it several times in a row. add returns how many bytes were accepted.
// A zero deadline means that the disks must fill.
func (l *life) fill(deadline time.Time, add func(*rand.Rand) (accepted int, err error)) error {
	const refusalsInARow = 8 * lifeWriters
	var refusals, total atomic.Int64
	began, disk := time.Now(), *lifeDisk<<20
	err := l.together(lifeWriters, func(random *rand.Rand) error {
		for refusals.Load() < refusalsInARow && l.ctx.Err() == nil && (deadline.IsZero() || time.Now().Before(deadline)) {
			switch accepted, err := add(random); {
			case errors.Is(err, errFilledEnough):
				return nil
			case err != nil:
				return err
			case accepted == 0:
				refusals.Add(1)
				time.Sleep(10 * testcluster.PollInterval)
			case total.Add(int64(accepted)) > 2*disk:
				return fmt.Errorf("disks of %d MiB have taken twice as many random bytes", *lifeDisk)
			default:
				refusals.Store(0)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	full := refusals.Load() >= refusalsInARow
	l.report(fmt.Sprintf("accepted %d MiB in %.0f s; full: %t", total.Load()>>20, time.Since(began).Seconds(), full))
	if full && total.Load() < disk/8 {
		return fmt.Errorf("disks of %d MiB were full after %d MiB", *lifeDisk, total.Load()>>20)
	}
	return nil
}

// trouble does, in a random order, what a full cluster must survive.
func (l *life) trouble() error {
	steps := []func() error{l.replayLargest, l.restart, l.replayAll}
	l.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// restart kills or stops one node or all, and starts them again.
func (l *life) restart() error {
	first, all, kill := l.random.IntN(3), l.random.IntN(2) == 0, l.random.IntN(3) > 0
	nodes := l.c.Nodes[first : first+1]
	if all {
		nodes = l.c.Nodes
	}
	for _, n := range nodes {
		if l.stopping.Store(n.Process, true); kill {
			n.Kill()
		} else {
			n.Terminate()
		}
	}
	l.t.Logf("%s: stopped %d nodes; killed: %t", l.round, len(nodes), kill)
	return l.start(nodes...)
}

// start starts nodes that the test has stopped, and waits until they are ready.
func (l *life) start(nodes ...*harness.Node) error {
	began := time.Now()
	for _, n := range nodes {
		n.Start()
		l.watch(n)
	}
	err := l.waitUntil(began.Add(testcluster.Patience), func() error {
		for _, n := range nodes {
			if status, report, err := n.Readyz(); status != http.StatusOK {
				return fmt.Errorf("%s is not ready after a restart: %s (%v)", n.Name, report, err)
			}
		}
		return nil
	})
	l.t.Logf("%s: restarted %d nodes in %.1f s", l.round, len(nodes), time.Since(began).Seconds())
	return err
}

// awaitRecovery is called when the round's data is gone.
func (l *life) awaitRecovery() error {
	began := time.Now()
	err := l.waitUntil(began.Add(recovery), func() error {
		for _, n := range l.c.Nodes {
			if used, files := diskUse(n); used > *lifeDisk<<20/2 || files > maxFilesAtRest {
				return fmt.Errorf("%s still uses %d MiB, and has %d files", n.Name, used>>20, files)
			}
		}
		fresh := harness.ClaimRequest{Scope: "fresh", Key: l.round, Owner: "life"}
		if a := l.ask(func(c *harness.Client) harness.Answer { return c.Claim(fresh).Answer }); !harness.ClaimedOf(a).Locked {
			return fmt.Errorf("a new claim gets %v", a)
		}
		return nil
	})
	l.report(fmt.Sprintf("%.0f s after the data was gone", time.Since(began).Seconds()))
	if err != nil {
		return fmt.Errorf("%v after the data was gone: %w", recovery, err)
	}
	return nil
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+)`)

// report logs what each node uses. The sizing in the manual comes from these lines.
func (l *life) report(when string) {
	var nodes []string
	for _, n := range l.c.Nodes {
		used, files := diskUse(n)
		peak := "?"
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process.PID())) // watch reports an exit
		if m := peakMemory.FindSubmatch(status); m != nil {
			peak = string(m[1])
		}
		nodes = append(nodes, fmt.Sprintf("%s uses %d MiB in %d files, peak RSS %s KiB", n.Name, used>>20, files, peak))
	}
	l.t.Logf("%s: %s\n%s", l.round, when, strings.Join(nodes, "\n"))
}

// diskUse returns the bytes in use on the node's own disk, and the number of its files.
func diskUse(n *harness.Node) (used int64, files int) {
	free, total, err := diskspace.Of(n.Dir)
	if err != nil {
		n.T.Fatal(err)
	}
	_ = filepath.WalkDir(n.Dir, func(string, fs.DirEntry, error) error { // files come and go meanwhile
		files++
		return nil
	})
	return total - free, files
}
