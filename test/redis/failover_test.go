package redis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

const (
	contenders = 20
	keyCount   = 4
	// failoverLease outlasts an election. A lock whose reply was lost blocks its key for that long.
	failoverLease = 5 * time.Second
	// faultTime is how long the replication is cut before a kill.
	faultTime = 200 * time.Millisecond
	// maxRedisKills limits the search for two holders in Redis. Most kills after a cut show them.
	maxRedisKills = 30
)

// replicated is a store that can fail over.
type replicated struct {
	urls  []string
	links []*link // carry the replication
	// prepare waits until all servers are in step. It returns the function that kills the leader with SIGKILL.
	prepare func() (kill func())
}

func replicatedSyllecta(t *testing.T) replicated {
	c := startCluster(t)
	return replicated{c.newTenant(t), c.links, func() func() {
		assert.Must(t, c.WaitReady())
		leader, _ := c.leader(t)
		return func() { assert.Must(t, c.Restart(leader)) }
	}}
}

// replicatedRedis is a primary with a replica. After a kill it promotes the replica with the command that Sentinel sends, and
// moves the clients' address there, as a hosted Redis does.
func replicatedRedis(t *testing.T) replicated {
	primary := startRedis(t)
	clients, replication := startLink(t, primary.address), startLink(t, primary.address)
	return replicated{[]string{"redis://" + clients.address}, []*link{replication}, func() func() {
		replica := startRedis(t)
		host, port, _ := net.SplitHostPort(replication.address)
		assert.Must(t, replica.Do(t.Context(), "REPLICAOF", host, port).Err())
		eventually(t, "the replica has all data on its disk", func() bool {
			info := replica.Info(t.Context()).Val()
			return strings.Contains(info, "master_link_status:up") && strings.Contains(info, "aof_rewrite_in_progress:0")
		})
		assert.Must(t, primary.Set(t.Context(), "replica", replica.address, 0).Err())
		eventually(t, "the replica follows", func() bool { return replica.Get(t.Context(), "replica").Val() == replica.address })
		return func() {
			assert.Must(t, primary.process.Process.Kill())
			eventually(t, "the replica has read all that the primary sent", func() bool {
				return strings.Contains(replica.Info(t.Context()).Val(), "master_link_status:down")
			})
			assert.Must(t, replica.Do(t.Context(), "REPLICAOF", "NO", "ONE").Err())
			primary = replica
			clients.target.Store(&primary.address)
			replication.target.Store(&primary.address)
		}
	}}
}

// TestFailover gives Syllecta and Redis the same two faults: a kill of the leader, and such a kill after the replication was cut.
func TestFailover(t *testing.T) {
	t.Run("syllecta", func(t *testing.T) {
		t.Parallel()
		c := startContest(t, replicatedSyllecta(t))
		for _, cut := range []bool{false, true} {
			for range *kills {
				c.failOver(t, cut)
			}
			if overlaps := c.report(t, cut); len(overlaps) > 0 {
				t.Errorf("two holders:\n%s", strings.Join(overlaps, "\n"))
			}
		}
	})
	if !redisServer.installed() {
		return
	}
	t.Run("redis", func(t *testing.T) {
		t.Parallel()
		c := startContest(t, replicatedRedis(t))
		for range *kills {
			c.failOver(t, false)
		}
		c.report(t, false) // on one machine the replica is hardly ever behind, so any result is possible
		for i := 0; i < *kills || i < maxRedisKills && !c.sawOverlap(); i++ {
			c.failOver(t, true)
		}
		if len(c.report(t, true)) == 0 {
			t.Error("the witness never saw two holders: is it blind?")
		}
	})
}

// contest has processes compete for locks in front of a witness.
type contest struct {
	replicated
	witness
	// keep has holders keep their locks. Only a lock that is held across a failover can show that the store forgot it.
	keep atomic.Bool
}

func startContest(t *testing.T, store replicated) *contest {
	c := &contest{replicated: store}
	// Left out are the libraries that can delete a foreign lock, and those whose prefix keeps them from the shared keys.
	usable := slices.DeleteFunc(slices.Clone(libraries), func(l library) bool {
		return !l.language.installed() || l.deletes || !strings.HasPrefix(sharedPrefix, l.prefix)
	})
	var running sync.WaitGroup
	for i := range contenders {
		l := usable[i%len(usable)]
		d := l.driver(t, store.urls[i%len(store.urls)])
		running.Go(func() {
			if err := c.contend(t.Context(), l, d); t.Context().Err() == nil {
				t.Errorf("a contender stopped before the test ended: %v", err)
			}
		})
		t.Cleanup(running.Wait)
	}
	return c
}

// sharedPrefix begins all keys of a contest, because redis-semaphore insists on it.
const sharedPrefix = "mutex:"

// contend takes and releases locks until the driver ends. Its pauses leave each key free about half of the time.
func (c *contest) contend(ctx context.Context, l library, d driver) error {
	for {
		time.Sleep(rand.N(200 * time.Millisecond))
		key := rand.IntN(keyCount)
		name := fmt.Sprint(strings.TrimPrefix(sharedPrefix, l.prefix), key)
		asked := time.Now()
		switch d.call("acquire", name, failoverLease) {
		case "":
			return fmt.Errorf("the driver of %s has ended", l.name)
		case "false":
			c.refused(key, asked)
		case "true":
			leave := c.granted(key, l.name, asked)
			for time.Sleep(rand.N(30 * time.Millisecond)); c.keep.Load() && ctx.Err() == nil; {
				time.Sleep(10 * time.Millisecond)
			}
			leave()
			for strings.HasPrefix(d.call("release", name, 0), "error") && time.Since(asked) < failoverLease {
				time.Sleep(50 * time.Millisecond)
			}
		}
	}
}

func (c *contest) failOver(t *testing.T, cut bool) {
	kill := c.prepare()
	c.keep.Store(true)
	for _, l := range c.links {
		l.down.Store(cut)
	}
	if cut {
		time.Sleep(faultTime)
	} else {
		time.Sleep(rand.N(faultTime / 2)) // some keys are held by now, and requests for the others are under way
	}
	before := time.Now()
	kill()
	killed := time.Now()
	for _, l := range c.links {
		l.down.Store(false)
	}
	eventually(t, "the new leader has replied for each key", func() bool { return c.allAfter(&c.lastReplied, killed) })
	c.failedOver(before)
	c.keep.Store(false)
	freed := time.Now()
	eventually(t, "each key has a new holder", func() bool { return c.allAfter(&c.lastGranted, freed) })
}

// witness knows who holds each key. It asks no store, and has one clock for all processes.
//
// It counts a process as holder from the reply to its acquire until just before its release, but only for one lease from the
// request on. The store must protect at least that time, so delays can hide an overlap but never invent one.
type witness struct {
	mu      sync.Mutex
	holders [keyCount][]*holder
	// When the latest request was made that got a reply, and that got the lock.
	lastReplied, lastGranted [keyCount]time.Time
	findings
}

type findings struct {
	kills, locks, heldAcross int
	overlaps                 []string
}

type holder struct {
	library      string
	since, until time.Time
}

func (w *witness) refused(key int, asked time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastReplied[key] = asked
}

func (w *witness) granted(key int, library string, asked time.Time) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := &holder{library, time.Now(), asked.Add(failoverLease - clockTolerance)}
	for _, other := range w.holders[key] {
		if h.since.Before(h.until) && h.since.Before(other.until) {
			w.overlaps = append(w.overlaps, fmt.Sprintf("%s got key %d, which %s held for %s more", library, key, other.library, other.until.Sub(h.since)))
		}
	}
	w.locks++
	w.holders[key], w.lastReplied[key], w.lastGranted[key] = append(w.holders[key], h), asked, asked
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.holders[key] = slices.DeleteFunc(w.holders[key], func(other *holder) bool { return other == h })
	}
}

func (w *witness) allAfter(times *[keyCount]time.Time, moment time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.ContainsFunc(times[:], moment.After)
}

// failedOver counts the locks from before a kill that still protect their holders.
func (w *witness) failedOver(killed time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.kills++
	for _, h := range slices.Concat(w.holders[:]...) {
		if h.since.Before(killed) && time.Now().Before(h.until) {
			w.heldAcross++
		}
	}
}

func (w *witness) sawOverlap() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.overlaps) > 0
}

// report logs the findings since the last report, and returns their overlaps.
func (w *witness) report(t *testing.T, cut bool) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.findings
	w.findings = findings{}
	t.Logf("replication cut: %t, kills: %d, locks: %d, held across a failover: %d, two holders: %d", cut, f.kills, f.locks, f.heldAcross, len(f.overlaps))
	return f.overlaps
}
