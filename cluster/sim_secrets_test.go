package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

const (
	// simSecretsCure is how soon a leader that lacks a secret must have transferred leadership.
	simSecretsCure = 5 * time.Second
	// simSettled is how long leadership must stay where it is. It exceeds the pause between two transfers of one node.
	simSettled = 3 * transferEvery
)

// simSecrets are the secrets of a simulated node.
type simSecrets struct {
	adminToken string
	keks       []string
	// lockedTenants is the number of tenants that need another key-encryption key than these.
	lockedTenants int64
	others        map[string]string // by name
}

var (
	allSecrets   = simSecrets{adminToken: "token", keks: []string{"a"}}
	noSecrets    = simSecrets{lockedTenants: 3}
	withoutToken = simSecrets{keks: []string{"a"}}
	withoutKEK   = simSecrets{adminToken: "token", lockedTenants: 3}
)

// giveTo makes running nodes report these secrets, until they restart.
func (s simSecrets) giveTo(nodes ...*simNode) {
	synctest.Wait() // no node may be reading its configuration
	for _, node := range nodes {
		n := node.process.Load()
		n.cfg.Secrets = s.byName
		n.ReportFacts(func() APIFacts {
			return APIFacts{LockedTenants: s.lockedTenants, KEKs: KEKFacts{Reported: true, IDs: s.keks}}
		})
	}
}

func (s simSecrets) byName() map[string][]byte {
	all := map[string][]byte{"admin token": []byte(s.adminToken)}
	for _, id := range s.keks {
		all["key-encryption key "+id] = []byte(id)
	}
	for name, secret := range s.others {
		all[name] = []byte(secret)
	}
	return all
}

// withSecrets runs f with one node for each of the secrets, in their order. The first node leads. The nodes measure their
// memory, of which they use 10%.
func withSecrets(t *testing.T, secrets []simSecrets, f func(t *testing.T, c *simCluster, nodes []*simNode)) {
	inSimulation(t, len(secrets), 1, func(t *testing.T, c *simCluster) {
		useMemory(10, c.nodes...)
		for _, s := range c.nodes {
			c.crash(s)
			c.restart(s)
		}
		setFlush(simUsualFlush, c.nodes...)
		leader := c.healthyLeader()
		nodes := append([]*simNode{leader}, c.others(leader)...)
		// The followers report their secrets at different moments. A leader that knew only some of them would rightly choose
		// among those, so it gets its own last.
		for i, s := range nodes[1:] {
			secrets[i+1].giveTo(s)
		}
		time.Sleep(sampleEvery + 2*pingEvery)
		secrets[0].giveTo(leader)
		f(t, c, nodes)
		setFlush(0, c.nodes...)
	})
}

func useMemory(percent int64, nodes ...*simNode) {
	for _, s := range nodes {
		s.memory.Store(&Memory{Used: percent, Budget: 100})
	}
}

// wantOneTransfer checks that leadership soon moves to a node in a single election, and stays there.
func (c *simCluster) wantOneTransfer(to *simNode) {
	c.t.Helper()
	c.wantElections(1, func() {
		c.eventually(simSecretsCure, "leadership of "+string(to.id), func() bool { return c.leader(c.nodes...) == to })
		time.Sleep(simSettled)
	})
}

func (c *simCluster) wantLeaderToStay(d time.Duration) {
	c.t.Helper()
	c.wantElections(0, func() { time.Sleep(d) })
}

func TestSimLeaderWithoutSecretsGivesWay(t *testing.T) {
	t.Parallel()
	ownKEK := simSecrets{adminToken: "token", keks: []string{"b"}, lockedTenants: 3}
	sameID := simSecrets{adminToken: "token", keks: []string{"a"}, lockedTenants: 3, others: map[string]string{"key-encryption key a": "b"}}
	mostlyUsedKEK := simSecrets{adminToken: "token", keks: []string{"a"}, lockedTenants: 1}
	// In each case, the last node is the best leader.
	for name, secrets := range map[string][]simSecrets{
		"no secrets":                   {noSecrets, noSecrets, allSecrets},
		"no admin token":               {withoutToken, withoutToken, allSecrets},
		"no KEK":                       {withoutKEK, withoutKEK, allSecrets},
		"no KEK before the first use":  {{adminToken: "token"}, {adminToken: "token"}, allSecrets},
		"a KEK of its own":             {ownKEK, ownKEK, allSecrets},
		"another KEK with the same id": {sameID, sameID, allSecrets},
		"two KEKs in use":              {ownKEK, ownKEK, mostlyUsedKEK},
		"each node lacks something":    {withoutKEK, noSecrets, withoutToken},
		"several nodes are better":     {noSecrets, withoutKEK, withoutToken, withoutToken, allSecrets},
	} {
		t.Run(name, func(t *testing.T) {
			withSecrets(t, secrets, func(t *testing.T, c *simCluster, nodes []*simNode) {
				stop := c.load(1, time.Second)
				defer stop()
				c.wantOneTransfer(nodes[len(nodes)-1])
				wantOnlyRedirects(t, stop())
			})
		})
	}
}

func TestSimLeaderWithEnoughSecretsStays(t *testing.T) {
	t.Parallel()
	withOperatorToken := simSecrets{adminToken: "token", keks: []string{"a"}, others: map[string]string{"operator token": "x"}}
	lostKEK := simSecrets{adminToken: "token", keks: []string{"a"}, lockedTenants: 3}
	for name, secrets := range map[string][]simSecrets{
		"a cluster without secrets":      {{}, {}, {}},
		"followers without secrets":      {allSecrets, noSecrets, noSecrets},
		"no operator token":              {allSecrets, withOperatorToken, withOperatorToken},
		"all nodes lack the same KEK":    {lostKEK, lostKEK, lostKEK},
		"the same keys, an older count":  {lostKEK, allSecrets, allSecrets},
		"the others lack the KEK in use": {withoutToken, withoutKEK, withoutKEK},
	} {
		t.Run(name, func(t *testing.T) {
			withSecrets(t, secrets, func(_ *testing.T, c *simCluster, _ []*simNode) { c.wantLeaderToStay(simSettled) })
		})
	}
}

// TestSimRotationsMoveNoLeader replaces secrets on one node after another, so slowly that each difference could be acted on.
// Certificates are not among a node's secrets, so the nodes never compare their CAs.
func TestSimRotationsMoveNoLeader(t *testing.T) {
	t.Parallel()
	gossipKeys := func(keys string) simSecrets {
		return simSecrets{adminToken: "token", keks: []string{"a"}, others: map[string]string{"gossip keys": keys}}
	}
	for name, steps := range map[string][]simSecrets{
		"admin token": {{adminToken: "new", keks: []string{"a"}}},
		"KEK":         {{adminToken: "token", keks: []string{"b", "a"}}, {adminToken: "token", keks: []string{"b"}}},
		"gossip key":  {gossipKeys("old"), gossipKeys("old new"), gossipKeys("new")},
	} {
		t.Run(name, func(t *testing.T) {
			withSecrets(t, []simSecrets{allSecrets, allSecrets, allSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
				// The leader is the first node on the way there, and the last one on the way back.
				for _, step := range append(steps, allSecrets) {
					for _, s := range nodes {
						step.giveTo(s)
						c.wantLeaderToStay(simSecretsCure)
					}
					slices.Reverse(nodes)
				}
			})
		})
	}
}

func TestSimDifferentSettingMovesNoLeader(t *testing.T) {
	t.Parallel()
	withSecrets(t, []simSecrets{allSecrets, allSecrets, allSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
		for i, ttl := range []string{"1h", "7d", "7d"} {
			nodes[i].process.Load().ownFacts.update(func(f *Facts) { f.Settings = []Setting{{"default-ttl-seconds", ttl}} })
		}
		c.wantLeaderToStay(simSettled)
	})
}

// TestSimNodeWithoutSecretsServesAlone checks that a missing secret costs no availability: the nodes without secrets elect one
// of themselves. They give way when the node with the secrets is back, and has reported them.
func TestSimNodeWithoutSecretsServesAlone(t *testing.T) {
	t.Parallel()
	withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(t *testing.T, c *simCluster, nodes []*simNode) {
		time.Sleep(simSecretsCure)
		c.crash(nodes[0])
		c.waitLeader()
		c.wantLeaderToStay(simSettled)
		assert.Must(t, c.write(time.Second).err)

		c.restart(nodes[0])
		c.wantLeaderToStay(simSecretsCure)
		allSecrets.giveTo(nodes[0])
		c.wantOneTransfer(nodes[0])
	})
}

func TestSimEachTransferToANodeWithoutSecretsIsUndone(t *testing.T) {
	t.Parallel()
	withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
		for range 4 {
			c.transferTo(nodes[1])
			c.wantOneTransfer(nodes[0])
		}
	})
}

// TestSimTransferAmongEqualsIsUndone checks that an operator's transfer does not count against a node that is no worse off than
// its successor.
func TestSimTransferAmongEqualsIsUndone(t *testing.T) {
	t.Parallel()
	for name, burden := range map[string]func(*simCluster){
		"all are nearly full": func(c *simCluster) { useMemory(72, c.nodes...) },
		"all are slow":        func(c *simCluster) { c.setFlushes(110 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
				burden(c)
				defer c.load(1, time.Second)()
				time.Sleep(simSlowDiskCure)
				c.transferTo(nodes[1])
				c.eventually(simSettled, "return of leadership", func() bool { return c.leader(c.nodes...) == nodes[0] })
			})
		})
	}
}

// TestSimNoTransferForSecretsOnVerySlowDisks checks that claims go on if a transfer would cause a series of elections.
func TestSimNoTransferForSecretsOnVerySlowDisks(t *testing.T) {
	t.Parallel()
	withSecrets(t, []simSecrets{noSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
		c.setFlushes(300 * time.Millisecond)
		defer c.load(1, time.Second)()
		time.Sleep(simSlowDiskCure)
		allSecrets.giveTo(nodes[2])
		c.wantLeaderToStay(simSettled)

		c.setFlushes(simUsualFlush)
		c.eventually(simSettled, "transfer", func() bool { return c.leader(c.nodes...) == nodes[2] })
	})
}

func TestSimSlowLeaderKeepsTheSecrets(t *testing.T) {
	t.Parallel()
	const slow = 200 * time.Millisecond
	t.Run("it prefers the voter that has them", func(t *testing.T) {
		secrets := []simSecrets{allSecrets, noSecrets, noSecrets, noSecrets, allSecrets}
		withSecrets(t, secrets, func(t *testing.T, c *simCluster, nodes []*simNode) {
			setFlush(slow, nodes[0])
			defer c.load(1, 100*time.Millisecond)()
			c.wantElections(1, func() { time.Sleep(simSettled) })
			assert.Equal(t, "leader", c.waitLeader().id, nodes[4].id)
		})
	})
	t.Run("it stays if no other voter has them", func(t *testing.T) {
		withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			setFlush(slow, nodes[0])
			defer c.load(1, 100*time.Millisecond)()
			c.wantLeaderToStay(simSettled)
		})
	})
	t.Run("it takes over from a fast leader without them", func(t *testing.T) {
		withSecrets(t, []simSecrets{noSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			setFlush(slow/2+simUsualFlush, nodes[2])
			defer c.load(1, time.Second)()
			time.Sleep(simSlowDiskCure)
			allSecrets.giveTo(nodes[2])
			c.wantOneTransfer(nodes[2])
		})
	})
}

// TestSimUnusedKEKOnASlowNode has a cluster without webhooks, in which only one node could create the first source.
func TestSimUnusedKEKOnASlowNode(t *testing.T) {
	t.Parallel()
	onlyToken := simSecrets{adminToken: "token"}
	for name, slowDown := range map[string]func(*simNode){
		"flushes of 120 ms": func(s *simNode) { setFlush(120*time.Millisecond, s) },
		"flushes of 400 ms": func(s *simNode) { setFlush(400*time.Millisecond, s) },
		"erratic flushes":   func(s *simNode) { makeErratic(10, 500*time.Millisecond, s) },
	} {
		t.Run(name, func(t *testing.T) {
			withSecrets(t, []simSecrets{allSecrets, onlyToken, onlyToken}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
				holder := nodes[0]
				time.Sleep(simSecretsCure)
				slowDown(holder)
				defer c.load(1, 100*time.Millisecond)()
				c.wantElections(1, func() {
					c.eventually(simSlowDiskCure, "another leader", func() bool { return c.leader(nodes[1:]...) != nil })
					time.Sleep(transferEvery + simSecretsCure)
				})

				// The third node has not seen the holder give up its leadership.
				third := nodes[1]
				if c.waitLeader() == third {
					third = nodes[2]
				}
				c.transferTo(third)
				c.wantLeaderToStay(transferEvery + simSecretsCure)

				setFlush(simUsualFlush, holder)
				c.eventually(simSettled, "return of leadership", func() bool { return c.leader(c.nodes...) == holder })
			})
		})
	}
	t.Run("a full leader prefers a fast voter", func(t *testing.T) {
		withSecrets(t, []simSecrets{allSecrets, allSecrets, onlyToken}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			setFlush(120*time.Millisecond, nodes[1])
			defer c.load(1, 200*time.Millisecond)()
			time.Sleep(simSecretsCure)
			useMemory(80, nodes[0])
			c.wantOneTransfer(nodes[2])
		})
	})
}

func TestSimFullLeaderAndSecrets(t *testing.T) {
	t.Parallel()
	t.Run("it prefers the voter that has them", func(t *testing.T) {
		secrets := []simSecrets{allSecrets, noSecrets, noSecrets, noSecrets, allSecrets}
		withSecrets(t, secrets, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			time.Sleep(simSecretsCure)
			useMemory(80, nodes[0])
			c.wantOneTransfer(nodes[4])
		})
	})
	t.Run("it leads again when it has ample capacity", func(t *testing.T) {
		withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			useMemory(80, nodes[0])
			c.wantElections(1, func() { time.Sleep(simSettled) })
			useMemory(72, nodes[0])
			c.wantLeaderToStay(simSettled)
			useMemory(10, nodes[0])
			c.wantOneTransfer(nodes[0])
		})
	})
	t.Run("all nodes are nearly full", func(t *testing.T) {
		withSecrets(t, []simSecrets{noSecrets, noSecrets, allSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			useMemory(72, nodes...)
			c.wantOneTransfer(nodes[2])
		})
	})
	t.Run("its memory is full only while it leads", func(t *testing.T) {
		withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(_ *testing.T, c *simCluster, nodes []*simNode) {
			follow := func(d time.Duration) {
				for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Second) {
					if c.waitLeader() == nodes[0] {
						useMemory(80, nodes[0])
					} else {
						useMemory(10, nodes[0])
					}
				}
			}
			follow(2 * simSettled) // each of the other nodes returns leadership at most once
			c.wantElections(0, func() { follow(simSettled) })
		})
	})
}

// TestSimSlowNodeHasTheSecrets has an operator move leadership away from the only node with the secrets whenever that node is slow.
func TestSimSlowNodeHasTheSecrets(t *testing.T) {
	t.Parallel()
	withSecrets(t, []simSecrets{allSecrets, noSecrets, noSecrets}, func(t *testing.T, c *simCluster, nodes []*simNode) {
		slow := nodes[0]
		defer c.load(1, time.Second)()
		giveWayForSlowness := func() {
			setFlush(120*time.Millisecond, slow)
			time.Sleep(simSlowDiskCure)
			assert.Must(t, slow.process.Load().askToLead(t.Context(), raft.Server{ID: nodes[1].id, Address: nodes[1].addr}))
			c.waitLeader(nodes[1])
			c.wantLeaderToStay(simSettled)
		}
		recoverDisk := func() {
			setFlush(simUsualFlush, slow)
			time.Sleep(simSettled)
		}

		giveWayForSlowness()
		recoverDisk()
		assert.Equal(t, "the leader after the first recovery", c.waitLeader().id, slow.id)

		giveWayForSlowness()
		recoverDisk()
		assert.Equal(t, "the leader after the second recovery", c.waitLeader().id, nodes[1].id)

		c.stop(slow)
		c.restart(slow)
		allSecrets.giveTo(slow)
		c.wantOneTransfer(slow)
	})
}
