package adminapi_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestSaveSnapshot(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	n.KnownLeader, n.BackupParts = &cluster.Peer{ID: "n1"}, []string{"one ", "two"}
	s := apitest.NewServer(t, n, nil)
	w := apitest.Call(t, s, "GET", "/v1/admin/snapshot", "", apitest.AsAdmin)
	apitest.WantBody(t, w, 200, "one two")
	for name, want := range map[string]string{
		"Content-Type":        "application/octet-stream",
		"Content-Disposition": `attachment; filename="syllecta-blue-20261120T120000Z.snapshot"`,
		"Cache-Control":       "no-store",
	} {
		if got := w.Header().Get(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	n.Follow(&cluster.Peer{ID: "n2", HTTPURL: "http://n2", TicketKey: []byte("k")})
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/snapshot", "", apitest.AsAdmin), 200, "one two") // followers do it themselves
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/snapshot", "", apitest.AsTenant(key)), problem.Forbidden)
	n.Failure = []error{cluster.ErrUnavailable}
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/snapshot", "", apitest.AsAdmin), problem.NoLeader)
	n.Follow(nil)
	s.ShortenLeaderWait()
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/snapshot", "", apitest.AsAdmin), problem.NoLeader)
}

// TestSaveSnapshotIsCut: a backup that fails half-way must not look whole.
func TestSaveSnapshotIsCut(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.KnownLeader, n.BackupParts = &cluster.Peer{ID: "n1"}, []string{strings.Repeat("x", 1<<16)}
	n.Failure = []error{nil, errors.New("the disk is gone")}
	server := httptest.NewServer(apitest.NewServer(t, n, nil))
	defer server.Close()
	resp := adminRequest(t, server, "GET", "/v1/admin/snapshot", nil)
	got, err := io.ReadAll(resp.Body)
	if err == nil {
		t.Errorf("%d bytes look whole", len(got))
	}
}

func adminRequest(t *testing.T, server *httptest.Server, method, path string, body io.Reader) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, server.URL+path, body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+fakenode.AdminToken)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func TestRestoreSnapshot(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	apitest.WantBody(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot", "backup", apitest.AsAdmin, "Content-Type: application/octet-stream"),
		200, `{"index":9,"epoch":3,"records":4,"deliveriesHeld":true,"queuedEvents":2,"revokedKeys":1,"revokedKeyIds":["key_old"]}`)
	apitest.WantBody(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot?otherCluster=true&reviveKeys=true", "backup", apitest.AsAdmin), 200,
		`{"index":9,"epoch":3,"records":4,"deliveriesHeld":true,"queuedEvents":2,"revokedKeys":1,"revokedKeyIds":["key_old"]}`)
	if got := strings.Join(n.Restored, ","); got != "false false backup,true true backup" {
		t.Errorf("restored %s", got)
	}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot?otherCluster=maybe", "backup", apitest.AsAdmin), problem.InvalidField)
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot?reviveKeys=2", "backup", apitest.AsAdmin), problem.InvalidField)
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot", "backup", apitest.AsTenant(key)), problem.Forbidden)
	if len(n.Restored) != 2 {
		t.Errorf("restored %v", n.Restored)
	}
}

// TestRestoreRefusals: whatever the cluster refuses reaches the caller as its own code, with the words.
func TestRestoreRefusals(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	long := strings.Repeat("because ", 60)
	for _, code := range []string{"other_cluster", "change_pending", "bad_snapshot", "newer_snapshot"} {
		kind := problem.KindOf(code)
		n.Failure = []error{&cluster.Refusal{Reason: cluster.Reason(kind.Code), Detail: long}}
		body := apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot", "x", apitest.AsAdmin), kind)
		if !strings.Contains(body, long) {
			t.Errorf("%s: %s", kind.Code, body)
		}
	}
	if p := problem.OfRefusal(&cluster.Refusal{Reason: "unheard_of", Detail: "words"}); p.Kind != problem.Conflict || p.Detail != "words" {
		t.Errorf("another reason: %+v", p)
	}
	n.Failure = []error{nil, cluster.ErrOutcomeUnknown}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot", "x", apitest.AsAdmin), problem.OutcomeUnknown)
	n.Failure = []error{cluster.ErrStorageFull}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/snapshot", "x", apitest.AsAdmin), problem.StorageFull)
}

// TestRestoreIsNotRepeatedHere: a body that was read cannot be read again, whatever the leadership does meanwhile.
func TestRestoreIsNotRepeatedHere(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.KnownLeader = &cluster.Peer{ID: "n1"} // it lost the leadership and has not noticed
	n.Failure = []error{nil, cluster.ErrNotLeader}
	apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), "POST", "/v1/admin/snapshot", "x", apitest.AsAdmin), problem.NoLeader)
	if len(n.Restored) != 1 {
		t.Errorf("restored %v", n.Restored)
	}
}

func TestRestoreThroughAFollower(t *testing.T) {
	t.Parallel()
	const target = "/v1/admin/snapshot?otherCluster=true"
	backup := strings.Repeat("backup", 500_000)
	for _, mode := range []api.FollowerMode{api.FollowersRedirect, api.FollowersForward} {
		p := apitest.NewPair(t, mode)
		apitest.WantBody(t, apitest.Call(t, p.FollowerAPI, "POST", target, backup, apitest.AsAdmin), 200,
			`{"index":9,"epoch":3,"records":4,"deliveriesHeld":true,"queuedEvents":2,"revokedKeys":1,"revokedKeyIds":["key_old"]}`)
		if len(p.Leader.Restored) != 1 || !strings.Contains(fmt.Sprint(p.Leader.Restored), backup) {
			t.Errorf("%s: the leader did not get the backup once and whole", mode)
		}

		// What the follower has read, only the client can send again.
		p = apitest.NewPair(t, mode)
		p.Leader.Failure = []error{nil, cluster.ErrNotLeader}
		if mode == api.FollowersForward {
			apitest.WantProblem(t, apitest.Call(t, p.FollowerAPI, "POST", target, backup, apitest.AsAdmin), problem.NoLeader)
		} else if location := p.Redirected(t, "POST", target, backup, apitest.AsAdmin); location != target {
			t.Errorf("%s: sent to %s", mode, location)
		}
		if len(p.Reached()) != 1 {
			t.Errorf("%s: %d attempts", mode, len(p.Reached()))
		}

		p = apitest.NewPair(t, mode)
		p.BeforeAnswer = func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) }
		apitest.WantProblem(t, apitest.Call(t, p.FollowerAPI, "POST", target, backup, apitest.AsAdmin), problem.OutcomeUnknown)
	}
}

// TestSlowRestore: a backup that comes in slowly outlives the deadlines of other requests.
func TestSlowRestore(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	server := httptest.NewUnstartedServer(s)
	server.Config.ReadTimeout, server.Config.WriteTimeout = 150*time.Millisecond, 150*time.Millisecond
	server.Start()
	defer server.Close()
	r, w := io.Pipe()
	go func() {
		for range 6 {
			time.Sleep(60 * time.Millisecond)
			w.Write([]byte("part "))
		}
		w.Close()
	}()
	resp := adminRequest(t, server, "POST", "/v1/admin/snapshot", r)
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != 200 {
		t.Errorf("%d %s, %v", resp.StatusCode, answer, err)
	}
	if got := strings.Join(n.Restored, ""); got != "false false "+strings.Repeat("part ", 6) {
		t.Errorf("restored %q", got)
	}
}

// deadlineRecorder notes the deadlines that a handler sets.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	reads, writes []time.Time
}

func (d *deadlineRecorder) SetReadDeadline(t time.Time) error {
	d.reads = append(d.reads, t)
	return nil
}

func (d *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	d.writes = append(d.writes, t)
	return nil
}

// TestSnapshotDeadlines: every piece has its own time, so a peer that stalls is cut off, and one that is slow is not.
func TestSnapshotDeadlines(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.KnownLeader, n.BackupParts = &cluster.Peer{ID: "n1"}, []string{"one", "two", "three"}
	s := apitest.NewServer(t, n, nil)
	run := func(method, body string) *deadlineRecorder {
		w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
		r := httptest.NewRequest(method, "/v1/admin/snapshot", bytes.NewBufferString(body))
		r.Header.Set("Authorization", "Bearer "+fakenode.AdminToken)
		s.ServeHTTP(w, r)
		return w
	}
	wantBounded := func(what string, at time.Time) {
		t.Helper()
		if at.IsZero() || time.Until(at) > 30*time.Second {
			t.Errorf("%s = %v, want one within 30s", what, at)
		}
	}
	saved := run("GET", "")
	if assert.Equal(t, "write deadlines while saving", len(saved.writes), len(n.BackupParts)) {
		wantBounded("first write deadline while saving", saved.writes[0])
		wantBounded("third write deadline while saving", saved.writes[2])
	}
	restored := run("POST", "backup")
	last := len(restored.reads) - 1
	if assert.AtLeast(t, "read deadlines while receiving", len(restored.reads), 2) {
		wantBounded("first read deadline while receiving", restored.reads[0])
		assert.Equal(t, "last read deadline while receiving", restored.reads[last].UTC(), time.Time{})
	}
	if assert.Equal(t, "write deadlines before answering", len(restored.writes), 2) {
		assert.Equal(t, "first write deadline before answering", restored.writes[0].UTC(), time.Time{})
		wantBounded("second write deadline before answering", restored.writes[1])
	}
}
