package pipeline_test

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestNodeWithoutALeaderClosesOldConnections(t *testing.T) {
	t.Parallel()
	const long = 11 * time.Second
	for _, c := range []struct {
		name, path      string
		leaderless, age time.Duration
		closes          bool
	}{
		{"the node is cut off", "/v1/record?scope=s&key=k", long, long, true},
		{"an election", "/v1/record?scope=s&key=k", 9 * time.Second, long, false},
		{"a young connection", "/v1/record?scope=s&key=k", long, 9 * time.Second, false},
		{"a stale read is served", "/v1/record?scope=s&key=k&consistency=stale", long, long, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n, key := fakenode.New(t, "n1")
			n.Follow(nil)
			n.Leaderless = c.leaderless
			start := time.Now()
			var elapsed atomic.Int64
			s := apitest.NewServer(t, n, nil)
			s.Config.Now = func() time.Time { return start.Add(time.Duration(elapsed.Load())) }
			s.ShortenLeaderWait()
			url := "http://" + apitest.Serve(t, s).Addr + c.path
			client := &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}}
			defer client.CloseIdleConnections()
			closes := func() bool {
				r := assert.MustGet(http.NewRequestWithContext(t.Context(), "GET", url, nil))
				r.Header.Set("Authorization", "Bearer "+key)
				resp, err := client.Do(r)
				assert.Must(t, err)
				defer resp.Body.Close()
				io.Copy(io.Discard, resp.Body)
				return resp.Close
			}

			assert.Equal(t, "a new connection is closed", closes(), false)
			elapsed.Store(int64(c.age))
			assert.Equal(t, "the same connection is closed later", closes(), c.closes)
			assert.Equal(t, "the next response closes one, too", closes(), false)
		})
	}
}

func TestLockSessionOfANodeWithoutALeader(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	session := apitest.LockSession(t, apitest.NewServer(t, n, nil), key)
	n.Leaderless = 9 * time.Second
	assert.Equal(t, "during an election", session.ShouldReconnect(), false)
	n.Leaderless = 11 * time.Second
	assert.Equal(t, "when cut off", session.ShouldReconnect(), true)
}
