package backoffice_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

const clusterPage = "/backoffice/cluster"

func TestClusterPage(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, apitest.ThreeNodes{Node: n}, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	admin := apitest.SignedIn(t, s, fakenode.AdminToken)
	admin.Want(admin.Send("GET", clusterPage, nil), 200, "Healthy. Can tolerate 1 node failure.", "3 of 3 nodes are voters. n1 is the leader.", "Yes, it transfers leadership first",
		`value="n2">Make leader`, "25 %", "−20 ms", "--node-id n4 --data-dir /var/lib/syllecta --join 10.0.0.11:4100")
	tenant := apitest.SignedIn(t, s, key)
	for _, path := range []string{"", "/backup", "/remove/n3"} {
		tenant.Want(tenant.Send("GET", clusterPage+path, nil), 404, "Not found")
	}
	tenant.Want(tenant.Send("POST", clusterPage+"/leader", nil), 404, "Not found")

	s.Attach(apitest.ThreeNodes{Node: n, Down: "n3"})
	w := admin.Send("GET", clusterPage, nil)
	admin.Want(w, 200, "Degraded. Cannot tolerate another node failure.", "n3 was last seen 4 min ago. n1 is the leader.", "<b>No</b>, writes would stop", "Yes, start here",
		"ssh 10.0.0.13 sudo systemctl restart syllecta", `href="/backoffice/cluster/remove/n3"`)
	if strings.Contains(w.Body.String(), "Make leader") {
		t.Error("the leader can be moved while no node may fail")
	}
	s.Attach(apitest.ThreeNodes{Node: n, NonVoter: true})
	admin.Want(admin.Send("GET", clusterPage, nil), 200, "Healthy. Cannot tolerate a node failure.", "2 of 3 nodes are voters", `value="n3">Promote to voter`)
}

func TestClusterActions(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.BackupParts = []string{"a ", "backup"}
	s := apitest.NewServer(t, n, nil)
	b := apitest.SignedIn(t, s, fakenode.AdminToken)
	w := b.Send("GET", clusterPage+"/backup", nil)
	if b.Want(w, 200); w.Body.String() != "a backup" || !strings.HasPrefix(w.Header().Get("Content-Disposition"), "attachment") {
		t.Errorf("%v %s", w.Header(), w.Body)
	}
	b.Want(b.Send("GET", clusterPage+"/remove/n3", nil), 200, "<dialog id=\"remove\" open", "Remove n3?", "The cluster continues with 2 nodes. It cannot tolerate")
	b.Want(b.Send("GET", clusterPage+"/remove/n3", nil, "HX-Request: true"), 200, "<dialog id=\"remove\" data-open")
	b.Want(b.Send("POST", clusterPage+"/remove/n3", url.Values{"name": {"n2"}}), 200, "You typed n2. Nothing was changed.")
	n.Changes = nil
	for _, c := range []struct{ path, field, value, change string }{
		{"/leader", "node", "n2", `transfer "n2"`},
		{"/leader", "node", "", `transfer ""`},
		{"/promote", "node", "n3", "promote n3"},
		{"/remove/n3", "name", "n3", "remove n3 false"},
	} {
		w := b.Send("POST", clusterPage+c.path, url.Values{c.field: {c.value}})
		apitest.CheckStatus(t, c.path, w, http.StatusSeeOther)
		assert.Equal(t, c.path+": Location", w.Header().Get("Location"), clusterPage)
		assert.SliceEqual(t, c.path+": changes", n.Changes, []string{c.change})
		n.Changes = nil
	}
	b.Want(b.Send("POST", clusterPage+"/promote", url.Values{"node": {"n3"}}, "Sec-Fetch-Site: cross-site"), 403)
	if len(n.Changes) != 0 {
		t.Errorf("another site has changed %q", n.Changes)
	}
}

// TestClusterPageOfAFollower: it shows the same, and the leader does what people ask for there.
func TestClusterPageOfAFollower(t *testing.T) {
	t.Parallel()
	for _, mode := range []api.FollowerMode{api.FollowersRedirect, api.FollowersForward} {
		p := apitest.NewPair(t, mode)
		p.FollowerAPI.Attach(apitest.ThreeNodes{Node: p.Follower})
		b := apitest.SignedIn(t, p.FollowerAPI, fakenode.AdminToken)
		b.Want(b.Send("GET", clusterPage, nil), 200, "Healthy. Can tolerate 1 node failure.", "n1 is the leader.", "demo")
		if w := b.Send("POST", clusterPage+"/leader", url.Values{"node": {"n2"}}); w.Code != http.StatusSeeOther {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		if len(p.Leader.Changes) != 1 || len(p.Follower.Changes) != 0 {
			t.Errorf("the leader changed %q, the follower %q", p.Leader.Changes, p.Follower.Changes)
		}
	}
}

func TestClusterPageWithoutAMajority(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, apitest.ThreeNodes{Node: n, Down: "n2 n3"}, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	b := apitest.SignedIn(t, s, fakenode.AdminToken)
	n.Follow(nil)
	s.ShortenLeaderWait()
	for _, headers := range [][]string{nil, {"Syllecta-Poll: main"}} {
		w := b.Send("GET", clusterPage, nil, headers...)
		b.Want(w, 200, "Unavailable: 2 of 3 nodes are unreachable.", "No accepted data is lost.", "Restart n2", "ssh 10.0.0.13 sudo systemctl restart syllecta", "<b>No</b>, start the others")
		if strings.Contains(w.Body.String(), "Download") || strings.Contains(w.Body.String(), "/backoffice/cluster/remove") {
			t.Errorf("the page offers what needs a leader: %s", w.Body)
		}
	}
	b.Want(b.Send("GET", "/backoffice/t/demo", nil), 503, "No leader", "Unavailable: 2 of 3 nodes are unreachable.", "ssh 10.0.0.12 sudo systemctl restart syllecta",
		"recover the cluster from n1 alone.")
}

func TestClusterPageShowsTheLastHour(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	all := []string{"n1", "n2", "n3"}
	n.Minutes = []cluster.Minute{
		{AtMs: n.NowMs - 3_600_000, Leader: "n2", Members: all}, // too old
		{AtMs: n.NowMs - 300_000, Leader: "n3", Members: all},
		{AtMs: n.NowMs - 240_000, Leader: "n1", Members: all, Away: all[2:], P99: 31 * time.Millisecond},
		{AtMs: n.NowMs - 60_000, Leader: "n1", Members: all, Away: all[2:], Claims: 70_200, P99: 5900 * time.Microsecond},
	}
	s := apitest.NewServer(t, apitest.ThreeNodes{Node: n, Down: "n3", Change: func(m []cluster.NodeStatus) {
		m[0].LeaderSinceMs, m[0].LeaderGap = n.NowMs-239_000, 600*time.Millisecond
		m[1].BackupAtMs, m[1].BackupBytes, m[1].LockedTenants = n.NowMs-36_000_000, 31_000_000, 1
	}}, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	b := apitest.SignedIn(t, s, fakenode.AdminToken)
	b.Want(b.Send("GET", clusterPage, nil), 200, "n1 became leader after 0.6 s.", "n1</h3><p>leader since 11:56", "n2</h3><p>follower<", "n3</h3><p>former leader, down",
		"<b>1,170</b>", "<b>5.9 ms</b>", "31 ms at the leader change", "Last backup: 02:00, 31 MB, on n2.", "<b>n2</b> is missing the key-encryption key")
}
