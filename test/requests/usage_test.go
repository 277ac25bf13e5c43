package requests

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	usageWorkers = 8
	usageKeys    = 200 // claimed by each of them
	usageReplays = 60
)

// TestUsage: claims of many clients through all nodes are counted exactly, whoever is killed meanwhile: as often as a
// lock was granted, whatever was asked again because an answer was lost. Every node knows the same, after a restart, too.
func TestUsage(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, "--snapshot-threshold=300")
	counted := c.NewTenant("counted", 0)
	other := c.NewTenant("other", 0)

	var granted atomic.Int64
	var claiming errgroup.Group
	for w := range usageWorkers {
		claiming.Go(func() error {
			for i := range usageKeys {
				if err := claimUntilGranted(c, counted.Key, fmt.Sprintf("%d-%d", w, i)); err != nil {
					return err
				}
				granted.Add(1)
			}
			return nil
		})
	}
	for range 2 {
		before := granted.Load()
		testcluster.Eventually(t, "claims are granted", func() bool { return granted.Load() >= before+usageKeys })
		n := c.Leader()
		n.Kill()
		n.Start()
	}
	if err := claiming.Wait(); err != nil {
		t.Fatal(err)
	}

	a := harness.UntilTold(func() harness.Answer {
		return harness.NewClient(c.Leader().URL(), counted.Key).Following().Put(harness.PutRequest{Scope: "usage", Key: "0-0", Body: []byte("1")})
	})
	if a.Outcome != harness.OK {
		t.Fatalf("saving a result: %v, want success", a)
	}
	checkReplays(c, counted.Key)
	checkUsage(c, usageWorkers*usageKeys)
	for _, n := range c.Nodes {
		c.MakeLeader(n)
		checkUsage(c, usageWorkers*usageKeys)
	}
	c.KillAll()
	c.RestartAll()
	checkUsage(c, usageWorkers*usageKeys)
	if u := usageOf(c, "other"); u.Total != (meters{}) || u.Month.Claims != 0 {
		t.Errorf("a tenant that did nothing used %+v, want nothing", u)
	}
	if a := harness.NewClient(c.Leader().URL(), other.Key).Following().Call(http.MethodGet, "/v1/usage", nil); a.Outcome != harness.OK {
		t.Errorf("GET /v1/usage: %v, want success", a)
	}
}

// checkReplays wants replays to be counted exactly while one node leads. What a leader had not counted yet that then lost
// its place may be missing, so on a machine that is too busy for leaders to last they are made again.
func checkReplays(c *harness.Cluster, key string) {
	c.T.Helper()
	testcluster.Eventually(c.T, "one node leads for as long as the replays take", func() bool {
		term, before, made := c.Term(), usageOf(c, "counted").Total.Replays, true
		for range usageReplays {
			r := harness.NewClient(c.Leader().URL(), key).Following().Claim(harness.ClaimRequest{Scope: "usage", Key: "0-0"})
			if !r.Told() {
				made = false
				continue
			}
			if r.Outcome != harness.OK || !r.Cached {
				c.T.Fatalf("a claim of the completed key: %v, want the saved result", r)
			}
		}
		changed := !made
		testcluster.Eventually(c.T, "the replays are counted", func() bool {
			counted := usageOf(c, "counted").Total.Replays
			changed = changed || c.Term() != term
			return changed || counted == before+usageReplays
		})
		return !changed
	})
}

// claimUntilGranted asks through random nodes, always as the same owner, until the answer is the lock.
func claimUntilGranted(c *harness.Cluster, key, name string) error {
	endless := int64(0)
	request := harness.ClaimRequest{Scope: "usage", Key: name, Owner: name, LockMs: &endless}
	var r harness.Claimed
	testcluster.Holds(func() bool {
		r = harness.NewClient(c.Nodes[rand.IntN(len(c.Nodes))].URL(), key).Following().Claim(request)
		return r.Told() && r.Status != http.StatusForbidden
	})
	if r.Outcome != harness.OK || !r.Locked {
		return fmt.Errorf("claim of %s: %v, want the lock", name, r)
	}
	return nil
}

type meters struct{ Claims, Replays, Conflicts, Rejected int64 }

// usageReport is what the API says of a tenant's usage.
type usageReport struct {
	Month struct{ Claims int64 }
	Days  []struct {
		Day string
		meters
	}
	Total meters
}

func usageOf(c *harness.Cluster, slug string) (u usageReport) {
	c.T.Helper()
	c.Admin(http.MethodGet, "/v1/admin/tenants/"+slug+"/usage", nil, &u)
	return u
}

// checkUsage wants so many claims of the tenant that counts, this month and over its days.
func checkUsage(c *harness.Cluster, claims int64) {
	c.T.Helper()
	u := usageOf(c, "counted")
	days := int64(0)
	for _, d := range u.Days {
		days += d.Claims
	}
	if u.Total.Claims != claims {
		c.T.Errorf("%s counts %d claims in total, want %d", c.Leader().Name, u.Total.Claims, claims)
	}
	if days != claims {
		c.T.Errorf("%s counts %d claims over the days %+v, want %d", c.Leader().Name, days, u.Days, claims)
	}
	if len(u.Days) == 1 && u.Month.Claims != claims {
		c.T.Errorf("%s counts %d claims this month, want %d", c.Leader().Name, u.Month.Claims, claims)
	}
}
