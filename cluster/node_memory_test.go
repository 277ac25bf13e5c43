package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestRestoreNeedsMemory(t *testing.T) {
	t.Parallel()
	var used atomic.Int64
	n := openNode(t, Config{BootstrapExpect: 1, Memory: func() Memory { return Memory{used.Load(), 100 << 20} }})
	waitForLeader(t, n)
	furnish(t, n)
	backup, epoch := backupOf(t, n), n.State.epoch()
	used.Store(memorySpentPercent<<20 - 1)
	if _, err := n.Restore(t.Context(), bytes.NewReader(backup), RestoreOptions{}); !errors.Is(err, ErrMemoryFull) || n.State.epoch() != epoch {
		t.Errorf("a backup that does not fit: %v", err)
	}
	used.Store(MemoryFullPercent << 20)
	if done := restoreInto(t, n, backup); done.Records == 0 {
		t.Errorf("a backup that fits: %+v", done)
	}
}

func TestRestoreReportsItsSteps(t *testing.T) {
	t.Parallel()
	var restoring atomic.Pointer[Node]
	var seen sync.Map
	n := openNode(t, Config{BootstrapExpect: 1, Memory: func() Memory { // asked between the steps
		if n := restoring.Load(); n != nil {
			step, _, _ := strings.Cut(n.Status().Nodes[0].Task, ":")
			seen.Store(step, true)
		}
		return Memory{}
	}})
	waitForLeader(t, n)
	furnish(t, n)
	restoring.Store(n)
	restoreInto(t, n, backupOf(t, n))
	for _, step := range []string{"verifying a backup", "creating a snapshot from a backup"} {
		if _, ok := seen.Load(step); !ok {
			t.Errorf("the status never said %q", step)
		}
	}
	if task := n.Status().Nodes[0].Task; task != "" {
		t.Errorf("afterwards: %s", task)
	}
}

// peek is an empty reader that calls itself.
type peek func()

func (p peek) Read([]byte) (int, error) {
	p()
	return 0, io.EOF
}

func TestSnapshotDisplacesTheOldState(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	furnish(t, n)
	file := backupOf(t, n)
	for _, c := range []struct{ exceedsMemory, broken bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		a, f := newTestApplier()
		a.Apply(commandLog(1, fsm.EncodeEntry(1, fsm.BatchID{})))
		a.memory = func() Memory { return Memory{int64(truth(c.exceedsMemory)) * (MemoryFullPercent<<20 - 1), 100 << 20} }
		old, dropped := a.machine, false
		var rest io.Reader = bytes.NewReader(file[1:])
		if c.broken {
			rest = iotest.ErrReader(io.ErrClosedPipe)
		}
		err := a.Restore(io.NopCloser(io.MultiReader(bytes.NewReader(file[:1]), peek(func() { dropped = a.machine != old }), rest)))
		a.read(func(m *fsm.Machine) {
			name := fmt.Sprintf("%+v", c)
			assert.Equal(t, name+": old state dropped", dropped, c.exceedsMemory)
			if c.broken {
				assert.NotEqual(t, name+": error", err, nil)
				assert.Equal(t, name+": records", m.Records(), 0)
			} else {
				assert.NoError(t, name, err)
				assert.NotEqual(t, name+": records", m.Records(), 0)
			}
		})
		if c.exceedsMemory && c.broken {
			f.only(t, "discarded the state")
		} else {
			f.none(t)
		}
	}
}

// The service manager's watchdog ends a node whose Status does not return, and the peers take it for dead without pings.
func TestNodeRespondsWithoutItsState(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	n := openNode(t, Config{BootstrapExpect: 1, Metrics: registry})
	waitForLeader(t, n)
	furnish(t, n)
	file, before, epoch := backupOf(t, n), n.Status(), n.State.epoch()
	a, _ := newTestApplier()
	a.State = n.State
	a.memory = func() Memory { return Memory{MemoryFullPercent << 20, 100 << 20} }
	defer n.applier.changing.Take()() // raft loads a snapshot between two entries
	asked := make(chan struct{})
	ask := func() {
		defer close(asked)
		if s := n.Status(); s.AppliedIndex < before.AppliedIndex || s.Records != before.Records {
			t.Errorf("status: %+v", s)
		}
		if got := n.peers.introduce().Epoch; got != epoch {
			t.Errorf("the peers are told of epoch %d, want %d", got, epoch)
		}
		if _, err := registry.Gather(); err != nil {
			t.Error(err)
		}
		if checks := n.Readiness(); !slices.ContainsFunc(checks, func(c Check) bool { return c.Name == "applied" && !c.OK }) {
			t.Errorf("ready without a state: %+v", checks)
		}
	}
	_, _, err := a.load(io.MultiReader(bytes.NewReader(file[:1]), peek(func() {
		if n.State.mu.TryRLock() {
			n.State.mu.RUnlock()
			t.Error("the empty state can be read")
		}
		go ask()
		select {
		case <-asked:
		case <-time.After(20 * time.Second):
			t.Error("the node does not respond while it loads a snapshot")
		}
	}), bytes.NewReader(file[1:])))
	if <-asked; err != nil || !n.checkApplied().OK {
		t.Errorf("afterwards: %v, %+v", err, n.checkApplied())
	}
}
