package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
)

// maxCommands is how many commands an operator may need in the worst state, including the rejected ones and a last
// `cluster up` that finds nothing to do.
const maxCommands = 11

// trouble changes a healthy cluster of node1, node2 and node3, whose operator has the key of its only CA.
type trouble func(*model)

func noTrouble(*model) {}

func onAllNodes(change func(*modelNode)) trouble {
	return func(m *model) {
		for i := range m.nodes {
			change(&m.nodes[i])
		}
	}
}

var (
	missingKey trouble = func(m *model) { m.key = noCA }
	allExpired         = onAllNodes(func(n *modelNode) { n.expired = true })
	oneExpired trouble = func(m *model) { m.nodes[0].expired = true }
	machineOff trouble = func(m *model) { m.nodes[2].off = true }
)

func begunRotation(m *model) {
	onAllNodes(func(n *modelNode) { n.trusts = []int{0, 1} })(m)
	m.madeCAs = 2
}

func ownRotation(m *model) {
	begunRotation(m)
	m.next = 1
}

// troubles has the independent ways in which a cluster can be broken.
var troubles = []map[string]trouble{
	{"has the key": noTrouble, "lacks the key": missingKey},
	{
		"valid":       noTrouble,
		"one expired": oneExpired,
		"all expired": allExpired,
		"all stopped": onAllNodes(func(n *modelNode) { n.stopped = true }),
		"all expired and stopped": onAllNodes(func(n *modelNode) {
			n.expired = true
			n.stopped = true
		}),
		"CA expired": func(m *model) {
			m.cas[0] = newTestCA(m.t, CAName("syllecta"), modelNow.AddDate(0, 0, -1))
			allExpired(m)
		},
	},
	{"all machines": noTrouble, "machine off": machineOff, "machine empty": func(m *model) { m.nodes[2].empty = true }},
	{
		"no rotation":          noTrouble,
		"colleague's rotation": begunRotation,
		"own rotation":         ownRotation,
		"interrupted rotation": func(m *model) {
			m.nodes[0].trusts = []int{0, 1}
			m.madeCAs = 2
			m.next = 1
		},
	},
	{
		"current file": noTrouble,
		"no file":      func(m *model) { m.file = nil },
		"stale node":   func(m *model) { m.file = fileWith(m.t, 1, "node1", "node2", "node3", "node4") },
		"stale setting": func(m *model) {
			m.file = fileOf(m.t, string(fileWith(m.t, 1, "node1", "node2", "node3").Text())+"log_level = 'warn'")
		},
	},
}

func fileWith(t *testing.T, revision int, ids ...string) *clusterfile.File {
	t.Helper()
	text := fmt.Sprintln("revision =", revision)
	for _, id := range ids {
		text += fmt.Sprintf("[[nodes]]\nid = %q\nssh = %[1]q\n", id)
	}
	return fileOf(t, text)
}

func newModel(t *testing.T, troubles ...trouble) *model {
	t.Helper()
	m := &model{t: t, machines: map[string]*Host{}, madeCAs: 1, next: noCA, file: fileWith(t, 2, "node1", "node2", "node3")}
	m.applied = m.file
	for day := range maxCommands { // each CA is newer than the one before it
		m.cas = append(m.cas, newTestCA(t, CAName("syllecta"), modelNow.AddDate(10, 0, day)))
	}
	for _, n := range m.file.Nodes {
		m.nodes = append(m.nodes, modelNode{id: n.ID, address: n.Address, trusts: []int{0}})
	}
	for _, cause := range troubles {
		cause(m)
	}
	return m
}

// operator follows advice. It maps each state and command from which it has reached a healthy cluster to the most
// commands that this has taken.
type operator map[string]int

// follow runs a command on a copy of the model, and then each command that its message advises, until `cluster up`
// has nothing more to say. story lists the earlier commands and their messages. follow returns the most commands that
// it has needed.
func (o operator) follow(m *model, c command, story []string) (commands int, err error) {
	key := fmt.Sprintf("%s %#v", m.state(), c)
	if known, found := o[key]; found && len(story)+known <= maxCommands {
		return known, nil
	}

	m = m.clone()
	for _, id := range c.replace { // the operator provides a new machine for a dead one
		if n := m.node(id); n != nil && n.off {
			*n = modelNode{id: id, address: n.address, empty: true}
		}
	}
	message, failure := m.run(c)
	story = append(slices.Clone(story), fmt.Sprintf("$ %s (names machines: %t)\n%v", c, c.namesMachines, cmp.Or(failure, message)))
	fail := func(reason string) error { return errors.New(reason + ":\n" + strings.Join(story, "\n")) }
	said, isAdvice := errors.AsType[advice](message)
	next := said.commands
	switch {
	case failure != nil:
		return 0, fail("the plan cannot be executed")
	case message == nil && c.rotate == "" && !c.namesMachines:
		if slices.ContainsFunc(m.nodes, func(n modelNode) bool { return !m.isHealthy(n) }) {
			return 0, fail("a member stays unhealthy")
		}
	case message != nil && !isAdvice:
		return 0, fail("the message has no advice")
	case len(story) == maxCommands:
		return 0, fail("the advice leads in a circle")
	case len(next) == 0:
		next = []command{upCommand}
	}

	for _, c := range next {
		more, err := o.follow(m, c, story)
		if err != nil {
			return 0, err
		}
		commands = max(commands, more)
	}
	o[key] = commands + 1
	return commands + 1, nil
}

// forEachState runs a subtest for each combination of troubles.
func forEachState(t *testing.T, m *model, kinds []map[string]trouble, test func(*testing.T, *model)) {
	if len(kinds) == 0 {
		test(t, m)
		return
	}
	for _, name := range sortedKeys(kinds[0]) {
		t.Run(name, func(t *testing.T) {
			broken := m.clone()
			broken.t = t
			kinds[0][name](broken)
			forEachState(t, broken, kinds[1:], test)
		})
	}
}

func TestAdviceLeadsToAHealthyCluster(t *testing.T) {
	t.Parallel()
	o := operator{}
	forEachState(t, newModel(t), troubles, func(t *testing.T, m *model) {
		for _, first := range []command{upCommand, {renew: true}, rotateCACommand} {
			if _, err := o.follow(m, first, nil); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestMachineCatchesUpAfterARescue(t *testing.T) {
	t.Parallel()
	forEachState(t, newModel(t, missingKey, machineOff), troubles[1:2], func(t *testing.T, m *model) {
		for _, c := range []command{rotateCACommand, finishCACommand} {
			if _, failure := m.run(c); failure != nil {
				t.Fatal(failure)
			}
		}
		m.nodes[2].off = false

		for _, first := range []command{upCommand, finishCACommand} {
			if _, err := (operator{}).follow(m, first, nil); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestActionsOfARotationOfTheCA(t *testing.T) {
	t.Parallel()
	operatorsCA := func(m *model) { m.cas[0] = newTestCA(m.t, "Example Root CA", modelNow.AddDate(10, 0, 0)) }
	secondOff := func(m *model) { m.nodes[1].off = true }
	for name, c := range map[string]struct {
		troubles []trouble
		want     []action
		wantText string // in the rejection or in a note
	}{
		"a healthy cluster":         {[]trouble{missingKey}, []action{addCA, awaitAll}, ""},
		"clients can still work":    {[]trouble{missingKey, oneExpired}, []action{addCA}, ""},
		"an outage":                 {[]trouble{missingKey, allExpired}, []action{addCA, renewFromNextCA, dropOldCAs, awaitAll}, "every client will need"},
		"an outage and a lost node": {[]trouble{missingKey, allExpired, machineOff}, []action{addCA, renewFromNextCA, awaitAll}, "skips node3"},
		"the key can renew":         {[]trouble{allExpired}, nil, "first run: syllecta cluster up"},
		"the key can replace":       {[]trouble{machineOff}, nil, "--replace or --remove"},
		"no majority":               {[]trouble{missingKey, machineOff, secondOff}, nil, "majority-lost.md"},
		"the operator's CA":         {[]trouble{missingKey, allExpired, operatorsCA}, nil, "your own CA"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := newModel(t, c.troubles...).survey(rotateCACommand)
			if err != nil {
				t.Fatal(err)
			}

			p, err := planRotation(s, false)

			if !slices.Equal(p.actions, c.want) {
				t.Errorf("actions = %v, want %v", p.actions, c.want)
			}
			if got := fmt.Sprint(err, p.notes); !strings.Contains(got, c.wantText) {
				t.Errorf("messages = %s, want one with %q", got, c.wantText)
			}
		})
	}
}

func TestUpNeverAdvisesReplacingTheOperatorsCA(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]command{"up": upCommand, "renew": {renew: true}, "replace": {replace: []string{"node3"}}} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, missingKey)
			m.cas[0] = newTestCA(t, "Example Root CA", modelNow.AddDate(10, 0, 0))
			m.nodes[0].expired = name == "up"

			message, _ := m.run(c)

			if got := fmt.Sprint(message); !strings.Contains(got, "your own CA") || strings.Contains(got, "rotate") {
				t.Errorf("message = %q, want advice for the operator's CA, without a rotation", got)
			}
		})
	}
}

func TestWrongClockCausesNoSuddenRotation(t *testing.T) {
	t.Parallel()
	s, err := newModel(t, missingKey).survey(rotateCACommand)
	if err != nil {
		t.Fatal(err)
	}
	s.now = modelNow.AddDate(5, 0, 0)
	s.view = nil // the operator's machine rejects the nodes' certificates

	_, err = planRotation(s, false)

	if !strings.Contains(fmt.Sprint(err), "correct the clock that is wrong") {
		t.Errorf("error = %v, want one about the clock", err)
	}
}

// Without a CA anywhere, --renew would create a cluster, although the operator has probably named the wrong machines.
func TestRenewCreatesNoCluster(t *testing.T) {
	t.Parallel()
	empty := &Host{ID: "a", Login: "a", Address: "a", packages: packageVersions{After: lastVersion}}
	s := survey{Request: Request{Renew: true, Hosts: []*Host{empty}}, dir: directoryState{root: "tls"}}

	_, err := planUp(s)

	if want := "tls has no CA"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
}
