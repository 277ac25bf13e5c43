package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/generation"
)

func TestSimRestoreEndsEarlierWork(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		withBackup(t, size, func(t *testing.T, c *simCluster, b simBackup, later []*simOp) {
			before := c.generations()
			n := c.waitLeader().process.Load()
			earlier := generation.With(t.Context(), n.Generation())
			_, err := b.restore(t.Context(), n)
			assert.Must(t, err)

			_, _, err = n.Propose(earlier, Call{Command: claim(later[0].id, "late")})
			assert.Equal(t, "error of a proposal", err, ErrUnavailable)
			_, _, err = n.Read(earlier, later[0].id)
			assert.Equal(t, "error of a read", err, ErrUnavailable)
			_, _, err = n.Read(n.Generation().Context(), later[0].id)
			assert.Must(t, err)
			for _, g := range before {
				c.eventually(time.Minute, "each node ends its generation", g.Ended)
			}
		})
	}
}

func (c *simCluster) generations() (all []*generation.Generation) {
	for _, s := range c.nodes {
		all = append(all, s.process.Load().Generation())
	}
	return all
}

func TestSimFailoverAndSnapshotEndNoWork(t *testing.T) {
	t.Parallel()
	withBackup(t, 3, func(t *testing.T, c *simCluster, b simBackup, _ []*simOp) {
		old := c.waitLeader()
		_, err := b.restore(t.Context(), old.process.Load())
		assert.Must(t, err)
		time.Sleep(5 * time.Second)
		before := c.generations()
		listing := old.process.Load().listing.Load()

		c.isolate(old)
		c.waitLeader(c.others(old)...)
		time.Sleep(5 * time.Second)
		missed := c.fill("missed", 20)
		c.compactAll()
		c.checkStoredOn(old, missed)

		assert.Equal(t, "the old leader has loaded a snapshot", old.process.Load().listing.Load() != listing, true)
		for _, g := range before {
			assert.Equal(t, "the generation has ended", g.Ended(), false)
		}
	})
}

func TestSimRestoreRestartsADuty(t *testing.T) {
	t.Parallel()
	withBackup(t, 3, func(t *testing.T, c *simCluster, b simBackup, _ []*simOp) {
		n := c.waitLeader().process.Load()
		var starts atomic.Int64
		hanging := make(chan struct{})
		duty := n.restartedByRestore(func(ctx context.Context) {
			starts.Add(1)
			<-ctx.Done()
			<-hanging
		})
		var running sync.WaitGroup
		defer running.Wait()
		leading, stepDown := context.WithCancel(t.Context())
		defer stepDown()
		release := sync.OnceFunc(func() { close(hanging) })
		defer release()
		running.Go(func() { duty(leading) })
		time.Sleep(time.Second)

		_, err := b.restore(t.Context(), n)
		assert.Must(t, err)
		time.Sleep(time.Second)
		assert.Equal(t, "starts while the first run hangs", starts.Load(), 1)
		release()
		time.Sleep(time.Second)
		assert.Equal(t, "starts after the restore", starts.Load(), 2)

		// This restore fails after it has suspended the node.
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = n.backups.replaceState(canceled, nil, nil, RestoreOptions{})
		assert.Equal(t, "the restore was canceled", errors.Is(err, context.Canceled), true)
		time.Sleep(time.Second)
		assert.Equal(t, "starts after a failed restore", starts.Load(), 2)
		assert.Equal(t, "the generation has ended", n.Generation().Ended(), false)
	})
}

func TestContinuesState(t *testing.T) {
	t.Parallel()
	stateAfter := func(commands ...fsm.Command) *fsm.Machine {
		m := fsm.New(fsmConfig())
		for i, cmd := range commands {
			_, _, err := m.Apply(uint64(i+1), 1, fsm.EncodeEntry(1, fsm.BatchID{}, fsm.Encode(cmd)))
			assert.Must(t, err)
		}
		return m
	}
	bootstrap := newClusterIdentity("")
	shop := fsm.CreateTenant{PublicID: "ten_shop", Slug: "shop"}
	cafe := fsm.CreateTenant{PublicID: "ten_cafe", Slug: "cafe"}
	withShop := stateAfter(bootstrap, shop)
	for _, c := range []struct {
		name      string
		old, next *fsm.Machine
		epochGap  uint64
		want      bool
	}{
		{"a further tenant", withShop, stateAfter(bootstrap, shop, cafe), 0, true},
		{"a new node", stateAfter(), withShop, 1, true},
		{"another epoch", withShop, withShop, 1, false},
		{"another tenant in the same epoch", withShop, stateAfter(bootstrap, cafe), 0, false},
		{"fewer tenants in the same epoch", withShop, stateAfter(bootstrap), 0, false},
	} {
		assert.Equal(t, c.name, continuesState(c.next, c.old.Directory(), c.next.Epoch()-c.epochGap), c.want)
	}
}
