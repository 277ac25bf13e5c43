package test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/syllecta/syllecta/test/testcluster"
)

type logLine struct {
	Time   time.Time `json:"time"`
	Level  string    `json:"level"`
	Msg    string    `json:"msg"`
	Node   string    `json:"node"`
	Peer   string    `json:"peer"`
	Reason string    `json:"reason"`
}

// logLines reads a JSON log with a parser that refuses a field that occurs twice.
func (n *node) logLines() (lines []logLine) {
	n.t.Helper()
	for text := range strings.Lines(n.logText()) {
		if !strings.HasSuffix(text, "\n") {
			break // the node is still writing it
		}
		var line logLine
		if err := json.Unmarshal([]byte(text), &line); err != nil || line.Node != "" && line.Node != n.name {
			n.t.Fatalf("%s logged %s%v", n.name, text, err)
		}
		lines = append(lines, line)
	}
	return lines
}

// TestLogs kills a follower, and reads all that the nodes log down to DEBUG.
func TestLogs(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newCluster(t, 3, "--log-format=json", "--log-level=debug")
	followers := c.followers()
	killed, witness := followers[0], followers[1]
	awaitNews := func(want string) {
		eventually(t, witness.name+" logs "+want, func() bool {
			last := ""
			for _, l := range witness.logLines() {
				if l.Peer != killed.name || l.Msg != "a peer does not respond" && l.Msg != "a peer responds again" {
					continue
				}
				news := l.Level + " " + l.Msg
				if news == last {
					t.Fatalf("%s logged twice in a row: %s", witness.name, news)
				}
				last = news
			}
			return last == want
		})
	}
	killed.kill9()
	awaitNews("WARN a peer does not respond")
	killed.restart()
	awaitNews("INFO a peer responds again")
	for _, n := range c.nodes {
		for _, l := range n.logLines() {
			if l.Level == "ERROR" {
				t.Errorf("%s logged the error %q", n.name, l.Msg)
			}
		}
	}
}

func TestLogOfANodeInNoCluster(t *testing.T) {
	t.Parallel()
	c := planCluster(t, 1)
	n := c.nodes[0]
	n.args = []string{"--log-format=json"}
	n.start()
	eventually(t, "the node says how to get into a cluster", func() bool {
		return slices.ContainsFunc(n.logLines(), func(l logLine) bool {
			return l.Level == "WARN" && strings.Contains(l.Reason, "start it with --bootstrap")
		})
	})
}
