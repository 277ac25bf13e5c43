//go:build linux

package failures

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/test/internal/harness"
)

// lifeUpkeep is what TestLife knows of the tenants that it deletes.
type lifeUpkeep struct {
	apiKeys  sync.Map // by the scope of the tenant's round
	intruded bool     // whether another program has taken the free space
}

func (l *life) apiKeyOf(scope string) string {
	key, _ := l.apiKeys.LoadOrStore(scope, l.apiKey)
	return key.(string)
}

// tenantRound fills the disks with the results of a tenant, and deletes that tenant. Halfway, a follower misses a scrub. In the first
// such round, another program takes the free space before the deletion.
func (l *life) tenantRound() error {
	l.apiKeys.Store(l.round, l.c.NewTenant(l.round, 0).Key)
	until, sizes := time.Now().Add(20*time.Hour), []int{20, 2000, 200_000, largestResult}
	err := l.fill(time.Time{}, func(random *rand.Rand) (int, error) {
		if used, _ := diskUse(l.c.Nodes[0]); used > *lifeDisk<<20*55/100 {
			return 0, errFilledEnough
		}
		return l.save(newLot(random, l.round, sizes[random.IntN(len(sizes))], until))
	})
	l.must(err)
	l.must(l.missScrub())
	l.must(l.together(lifeWriters, func(random *rand.Rand) error {
		for {
			if accepted, err := l.save(newLot(random, l.round, sizes[random.IntN(len(sizes))], until)); accepted == 0 {
				return err
			}
		}
	}))
	l.must(l.replayAll())
	l.forgetRound()

	path, intruder := "/v1/admin/tenants/"+l.round, !l.intruded
	l.c.Admin(http.MethodPatch, path, map[string]any{"status": "suspended"}, new(json.RawMessage))
	if l.intruded = true; intruder {
		for _, n := range l.c.Nodes {
			takeFreeSpace(n)
		}
	}
	var deletion types.Deletion
	l.c.Admin(http.MethodDelete, path, nil, &deletion)
	if intruder {
		// A shorter log may yet make room for the whole deletion.
		l.must(l.awaitDeletion(deletion.ID, func(x types.Deletion) bool { return x.Waiting != "" || x.Status == "done" }))
	}
	l.must(l.trouble())
	if intruder {
		for _, n := range l.c.Nodes {
			emptyDisk(n)
		}
	}
	return l.awaitDeletion(deletion.ID, func(x types.Deletion) bool { return x.Status == "done" })
}

func (l *life) awaitDeletion(id string, reached func(types.Deletion) bool) error {
	return l.waitUntil(time.Now().Add(recovery), func() error {
		var x types.Deletion
		a := l.ask(func(c *harness.Client) harness.Answer {
			c.Key = harness.AdminToken
			return harness.Decode(c.Call(http.MethodGet, "/v1/deletions/"+id, nil), &x)
		})
		if !reached(x) {
			return fmt.Errorf("the deletion stands at %v", a)
		}
		l.report(fmt.Sprintf("%d results are deleted; waiting: %q", x.Records, x.Waiting))
		return nil
	})
}

// missScrub stops a follower until the scrub of the other nodes is due. The follower must then catch up from the log.
func (l *life) missScrub() error {
	l.must(l.awaitScrubs())
	if a := l.ask(func(c *harness.Client) harness.Answer {
		return c.Put(harness.PutRequest{Scope: "erased", Key: l.round, Body: []byte("1")})
	}); a.Outcome != harness.OK {
		return fmt.Errorf("a save gets %v", a)
	}
	l.c.WaitConverged()
	leader, away := l.c.Leader(), l.c.Followers()[0]
	l.stopping.Store(away.Process, true)
	away.Terminate()
	leaderSaid, awaySaid := len(leader.LogText()), len(away.LogText())
	if a := l.ask(func(c *harness.Client) harness.Answer { return c.Delete("erased", l.round).Answer }); a.Outcome != harness.OK {
		return fmt.Errorf("a deletion gets %v", a)
	}
	l.must(l.waitUntil(time.Now().Add(recovery), func() error {
		if said := leader.LogText()[leaderSaid:]; !strings.Contains(said, scrubWaits) && !strings.Contains(said, "removed erased data") {
			return fmt.Errorf("%s has begun no scrub", leader.Name)
		}
		return nil
	}))
	l.must(l.start(away))
	if strings.Contains(away.LogText()[awaySaid:], "installed a snapshot") {
		return fmt.Errorf("%s needed a snapshot after it had missed one deletion", away.Name)
	}
	return l.awaitScrubs()
}

func (l *life) awaitScrubs() error {
	return l.waitUntil(time.Now().Add(recovery), func() error {
		for _, n := range l.c.Nodes {
			if n.Metric(scrubDueMetric) != 0 {
				return fmt.Errorf("%s does not end its scrub:\n%s", n.Name, n.LogTail())
			}
		}
		return nil
	})
}
