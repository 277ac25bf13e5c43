package adminapi_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

const (
	fakeMemberJSON = `{"id":"n2","self":false,"voter":true,"nonVoter":false,"raftAddr":"127.0.0.1:1","reachable":true,` +
		`"healthy":true,"lastSeenMs":1500,"role":"follower","term":7,"appliedIndex":3,"lag":1,"lastContactMs":80,` +
		`"strained":false,"clockOffsetMs":-20,"diskFreeBytes":1073741824,"diskTotalBytes":4294967296,"version":"1","featureLevel":18,` +
		`"httpUrl":"http://n2","gossipKey":"k","kekMissing":false}`
	fakeClusterJSON = `"clusterId":"test","clusterName":"blue","nodeId":"n1","version":"test","featureLevel":18,` +
		`"role":"leader","term":7,"leaderId":"n1","leaderUrl":"http://leader","appliedIndex":3,"commitIndex":3,"voters":1,` +
		`"healthyVoters":1,"failureTolerance":0,"clock":"2026-11-20T12:00:00.000Z",` +
		`"stateDiffersFrom":"","stateBlind":false,"deliveriesHeld":true,"queuedEvents":2,"nodes":[` + fakeMemberJSON +
		`,{"id":"n3","self":false,"voter":false,"nonVoter":true,"raftAddr":"127.0.0.1:2","reachable":false,"healthy":false}]`
)

func TestCluster(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/cluster", "", apitest.AsAdmin), 200, `{`+fakeClusterJSON+`}`)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/status", "", apitest.AsAdmin), 200, `{`+fakeClusterJSON+
		`,"digest":"8000000000000000","records":0,"locks":0}`)
}

// TestClusterWithoutALeader wants a node's own view from one that knows no leader, at once.
func TestClusterWithoutALeader(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.Follow(nil)
	s := apitest.NewServer(t, n, nil)
	for _, path := range []string{"/v1/admin/cluster", "/v1/admin/status"} {
		if w := apitest.Call(t, s, "GET", path, "", apitest.AsAdmin); w.Code != 200 || !strings.Contains(w.Body.String(), fakeClusterJSON) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	if n.Asked != 0 {
		t.Error("the leader was looked for")
	}
}

// TestNodeThatSaysLittle wants members left out that mean nothing, instead of numbers that look like facts.
func TestNodeThatSaysLittle(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, apitest.ThreeNodes{Node: n, Change: func(all []cluster.NodeStatus) {
		all[1] = fakenode.Member
		all[1].LastContact, all[1].DiskTotal, all[1].DiskFree = -1, 0, 0
	}}, nil)
	got := apitest.Call(t, s, "GET", "/v1/admin/cluster", "", apitest.AsAdmin).Body.String()
	want := strings.Replace(fakeMemberJSON, `"lastContactMs":80,`, ``, 1)
	want = strings.Replace(want, `"diskFreeBytes":1073741824,"diskTotalBytes":4294967296,`, ``, 1)
	if !strings.Contains(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestClusterSaysWhetherItLacksBackups(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*cluster.NodeStatus)
		want   bool
	}{
		"no member has a schedule":     {func(*cluster.NodeStatus) {}, true},
		"one has a schedule":           {func(m *cluster.NodeStatus) { m.BackupEvery = time.Hour }, false},
		"one is down":                  {func(m *cluster.NodeStatus) { m.Reachable = false }, false},
		"one was never reached":        {func(m *cluster.NodeStatus) { m.LastSeen = -1 }, false},
		"one's release sends no facts": {func(m *cluster.NodeStatus) { m.Facts = cluster.Facts{} }, false},
	} {
		n, _ := fakenode.New(t, "n1")
		s := apitest.NewServer(t, apitest.ThreeNodes{Node: n, Change: func(all []cluster.NodeStatus) {
			for i := range all {
				all[i] = fakenode.Member
				all[i].StartedAtMs = n.NowMs
			}
			c.change(&all[1])
		}}, nil)
		var view types.Cluster
		body := apitest.Call(t, s, "GET", "/v1/admin/cluster", "", apitest.AsAdmin).Body.Bytes()
		if err := json.Unmarshal(body, &view); err != nil {
			t.Fatal(err)
		}
		if got := view.LacksBackups(); got != c.want {
			t.Errorf("%s: got %v, want %v: %s", name, got, c.want, body)
		}
	}
}
