package releases

import (
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// eachOlderRelease runs a test with two releases that cannot share a cluster with today's nodes. They are the first release that
// these tests can run, and the newest of those that are too old.
func eachOlderRelease(t *testing.T, test func(t *testing.T, s *shop, old version)) {
	for _, old := range []version{released("0.5.0"), released("0.16.0")} {
		t.Run(old.name, func(t *testing.T) {
			t.Parallel()
			today.binary(t) // a compiler beside the load would let its leases lapse
			s := openShop(t, startCluster(t, old, newKEK(t, old)))
			s.wantLevel(t, old.level)
			test(t, s, old)
		})
	}
}

func TestUpgradeWithAStop(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	for name, first := range map[string]int{"all nodes return": 3, "two nodes return first": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachOlderRelease(t, func(t *testing.T, s *shop, _ version) { s.upgradeWithAStop(t, first) })
		})
	}
}

// upgradeWithAStop fills the cluster, stops it, and starts the first nodes with today's binary. The others follow after the checks.
func (s *shop) upgradeWithAStop(t *testing.T, first int) {
	s.work(t)
	s.awaitSnapshots(t, 0, 0, 1, 2)
	s.wantAllKept(t)
	paused := s.ok(t, "POST /v1/admin/tenants/shop/sources", admin, object{
		"provider": "generic", "name": "paused", "secrets": []string{providerSecret}, "callbackUrl": s.callbackURL, "enabled": false,
	})
	_, err := s.signedWebhook("?source=paused", providerSecret, "waiting")
	assert.Must(t, err)
	before := s.setup(t)
	s.stopAll(t)

	start := func(place int) {
		assert.Must(t, s.StartNode(place, today.binary(t), "--callback-allow-listeners")) // for addAllJobs; 0.5.0 lacks the flag
	}
	for place := range first {
		start(place)
	}
	level := today.level
	if first < len(s.urls) {
		level = last.level // the missing node may return with the last release
	}
	s.wantFirstChangeAt(t, level, first)
	s.wantSetup(t, before)
	s.wantAllKept(t)
	s.wantLockHeld(t)
	s.ok(t, fmt.Sprint("PATCH /v1/admin/tenants/shop/sources/", paused["id"]), admin, object{"enabled": true})
	assert.Must(t, s.arrived("waiting"))

	for place := first; place < len(s.urls); place++ {
		start(place)
	}
	assert.Must(t, s.WaitReady())
	s.wantLevel(t, today.level)
	s.addAllJobs(t)
	s.work(t)
	s.wantAllKept(t)
	s.wantSameState(t)
	s.cli(t, today, "audit", "verify")
}

// wantFirstChangeAt creates a tenant as soon as the starting nodes accept it. The audit log has the order of all changes,
// so it shows a rise of the level that came only a moment too late.
func (c *cluster) wantFirstChangeAt(t *testing.T, level uint32, running int) {
	t.Helper()
	c.ok(t, "POST /v1/admin/tenants", admin, object{"slug": "upgraded"})
	for place := range running {
		c.wantLevelOf(t, place, level)
	}
	entries := c.ok(t, "GET /v1/admin/audit?limit=1000", admin, nil)["entries"].([]any)
	assert.Equal(t, "the last action in the audit log", entries[len(entries)-1].(object)["action"], "tenant.create")
}

// TestOneNodeUpgradedBesideOlderOnes follows an operator who begins a rolling upgrade, reads the step to take, and goes back.
func TestOneNodeUpgradedBesideOlderOnes(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	eachOlderRelease(t, func(t *testing.T, s *shop, old version) {
		const upgraded = 0
		stop := s.load(t)
		s.progress(t)
		assert.Must(t, s.StopNode(upgraded))
		before := s.survey(t, old, upgraded)

		assert.Must(t, s.StartNode(upgraded, today.binary(t)))
		s.wantToldToStopAll(t, upgraded)
		s.progress(t)
		s.wantToldToStopAll(t, upgraded)
		assert.Must(t, s.StopNode(upgraded))
		assert.Equal(t, "the stored state", s.survey(t, old, upgraded), before)

		s.resume(t, upgraded, old.binary(t))
		s.lead(t, upgraded)
		s.progress(t)
		stop()
		s.wantLevel(t, old.level)
		s.wantAllKept(t)
		s.wantLockHeld(t)
		s.wantSameState(t)
	})
}

// TestTwoNodesUpgradedBesideAnOlderOne follows an operator who goes on although the first node stays unready. The second node gives
// today's nodes a majority, which must have every acknowledged write.
func TestTwoNodesUpgradedBesideAnOlderOne(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	eachOlderRelease(t, func(t *testing.T, s *shop, _ version) {
		const leftBehind = 2
		s.lead(t, leftBehind)
		assert.Must(t, s.StopNode(0))
		assert.Must(t, s.StartNode(0, today.binary(t)))
		s.wantToldToStopAll(t, 0)
		stop := s.load(t) // the first upgraded node misses these writes
		s.progress(t)

		assert.Must(t, s.StopNode(1))
		assert.Must(t, s.StartNode(1, today.binary(t)))
		for place := range leftBehind {
			assert.Must(t, testcluster.Poll(func() error { return s.Node(place).Ready(t.Context()) }))
			s.wantLevelOf(t, place, last.level)
		}
		eventually(t, "the old node to become unready", func() bool { return s.Node(leftBehind).Ready(t.Context()) != nil })
		s.progress(t)

		s.replace(t, leftBehind, today.binary(t))
		stop()
		s.wantLevel(t, today.level)
		s.wantAllKept(t)
		s.wantLockHeld(t)
		s.wantSameState(t)
	})
}

// TestRecoverSeesNodesOfAnotherRelease guards against a second cluster, which a recovery would create beside a running node.
func TestRecoverSeesNodesOfAnotherRelease(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	eachOlderRelease(t, func(t *testing.T, s *shop, old version) {
		assert.Must(t, s.StopNode(0))
		s.wantRecoveryRefused(t, today, 0, 1)

		assert.Must(t, s.StartNode(0, today.binary(t)))
		s.wantToldToStopAll(t, 0)
		assert.Must(t, s.StopNode(1))
		assert.Must(t, s.StopNode(2))
		s.wantRecoveryRefused(t, old, 1, 0)
	})
}

func TestLowMaxFeatureLevelFailsTheStart(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	old := released("0.5.0")
	s := openShop(t, startCluster(t, old, newKEK(t, old)))
	s.work(t)
	s.stopAll(t)
	for place := range s.urls { // they have both kinds of log store
		before := s.files(t, place)
		logged := len(s.log(t, place))
		assert.Must(t, s.StartNode(place, today.binary(t), fmt.Sprint("--max-feature-level=", old.level)))
		code, err := s.AwaitExit(place)
		assert.Must(t, err)
		assert.Equal(t, "exit code of "+nodeID(place), code, 2) // systemd does not restart a node with invalid settings
		message := s.log(t, place)[logged:]
		for _, want := range []string{"max_feature_level", "backup", "remove"} {
			if !strings.Contains(message, want) {
				t.Errorf("%s: got %q, want the word %q", nodeID(place), message, want)
			}
		}
		if after := s.files(t, place); !maps.Equal(after, before) {
			t.Errorf("the data directory of %s was\n%v\nand is\n%v", nodeID(place), before, after)
		}
	}
}

// wantToldToStopAll waits until a node is unready, and both its log and its response name the step to take.
func (c *cluster) wantToldToStopAll(t *testing.T, place int) {
	t.Helper()
	const step = "stop all nodes"
	assert.Must(t, testcluster.Poll(func() error {
		status, response, err := send("GET", c.urls[place]+"/readyz", http.Header{}, nil)
		switch {
		case err != nil:
			return err
		case status != http.StatusServiceUnavailable:
			t.Fatalf("/readyz of %s: got %d %s, want 503", nodeID(place), status, response)
		case !strings.Contains(string(response), step):
			return fmt.Errorf("/readyz of %s: got %s, want %q", nodeID(place), response, step)
		case !strings.Contains(c.log(t, place), step):
			return fmt.Errorf("the log of %s lacks %q", nodeID(place), step)
		}
		return nil
	}))
}

// survey returns what a version finds in a stopped node's directory, such as the end of its log, its snapshot and its members.
func (c *cluster) survey(t *testing.T, v version, place int) string {
	t.Helper()
	return run(t, c.dir, v.binary(t), "recover", "--data-dir", nodeID(place), "--abandon-living-members", "--json")
}

// wantRecoveryRefused checks that the recovery of a stopped node fails, because it recognizes a running member.
func (c *cluster) wantRecoveryRefused(t *testing.T, v version, stopped, running int) {
	t.Helper()
	dir := filepath.Join(c.dir, nodeID(stopped))
	out, err := exec.CommandContext(t.Context(), v.binary(t), "recover", "--data-dir", dir, "--yes").CombinedOutput()
	want := "as " + nodeID(running) + ", a member of this cluster"
	if err == nil || !strings.Contains(string(out), want) {
		t.Errorf("recover of %s: got %v, want a refusal with %q:\n%s", v.name, err, want, out)
	}
}

// files describes everything in a node's data directory, by its path.
func (c *cluster) files(t *testing.T, place int) map[string]string {
	t.Helper()
	dir := os.DirFS(filepath.Join(c.dir, nodeID(place)))
	found := map[string]string{}
	assert.Must(t, fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		found[path] = fmt.Sprint(info.Size(), " bytes, written ", info.ModTime().Format(time.RFC3339Nano))
		return nil
	}))
	return found
}
