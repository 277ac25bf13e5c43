package tenantapi_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const leakedKeyPath = "/v1/keys/key_leaked"

// runAway gives the tenant a second API key, which changes a source and lists events in a loop. It returns once the key has used
// up both limits. The loop runs until the key is rejected, and then closes the channel. The fake nodes' clocks stand still,
// so no bucket refills.
func runAway(t *testing.T, p *apitest.Pair) (rejected <-chan struct{}) {
	t.Helper()
	var secret string
	for _, n := range []*fakenode.Node{p.Leader, p.Follower} {
		secret = apitest.NewKey(n, "key_leaked", "9876543210")
		apitest.PutSource(n, 1, "src_1", "stripe", "main", nil)
	}
	as := apitest.AsTenant(secret)
	limited := make(chan struct{})
	noteLimited := sync.OnceFunc(func() { close(limited) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; t.Context().Err() == nil; i++ {
			body := fmt.Sprintf(`{"maxConcurrency":%d}`, 1+i%2)
			change := apitest.Call(t, p.LeaderAPI, "PATCH", apitest.SourcesPath+"/src_1", body, as)
			listing := apitest.Call(t, p.LeaderAPI, "GET", "/v1/audit?limit=1", "", as)
			if change.Code == http.StatusTooManyRequests && listing.Code == http.StatusTooManyRequests {
				noteLimited()
			} else if change.Code != http.StatusOK && change.Code != http.StatusTooManyRequests {
				return
			}
		}
	}()
	t.Cleanup(func() { <-done })
	select {
	case <-limited:
	case <-done:
		t.Fatal("the key was rejected before it reached the limits")
	}
	return done
}

func TestOwnerRevokesARunawayKey(t *testing.T) {
	t.Parallel()
	inBackoffice := func(b *apitest.Browser) {
		const keys = apitest.DemoPage + "/keys"
		assert.Contains(b.T, "the first page", b.Send("GET", apitest.DemoPage, nil).Body.String(), `href="`+keys+`"`)
		b.Want(b.Send("GET", keys, nil), 200, keys+"/key_leaked/revoke")
		b.Want(b.Send("GET", keys+"/key_leaked/revoke", nil), 200, "Revoke key")
		b.Submit(keys+"/key_leaked/revoke", "", 200, "Revoked")
	}
	for way, revoke := range map[string]func(t *testing.T, s *apitest.Server, key string){
		"API": func(t *testing.T, s *apitest.Server, key string) {
			for _, path := range []string{"/v1/whoami", "/v1/keys"} {
				apitest.MustHaveStatus(t, path, apitest.Call(t, s, "GET", path, "", apitest.AsTenant(key)), 200)
			}
			apitest.MustHaveStatus(t, "revocation", apitest.Call(t, s, "DELETE", leakedKeyPath, "", apitest.AsTenant(key)), 200)
		},
		"Backoffice": func(t *testing.T, s *apitest.Server, key string) {
			inBackoffice(apitest.SignedIn(t, s, key))
		},
		"sign-in link": func(t *testing.T, s *apitest.Server, key string) {
			_, link := apitest.NewLink(t, s, apitest.OwnLinks, apitest.AsTenant(key), `{"scopes":["admin:tenant"]}`)
			inBackoffice(apitest.ByLink(t, s, link))
		},
	} {
		for _, node := range []string{"leader", "follower"} {
			t.Run(way+" at the "+node, func(t *testing.T) {
				t.Parallel()
				p := apitest.NewPair(t, api.FollowersForward)
				rejected := runAway(t, p)
				s := p.LeaderAPI
				if node == "follower" {
					s = p.FollowerAPI
				}
				revoke(t, s, p.Key)
				if !t.Failed() {
					<-rejected
				}
			})
		}
	}
}

// slowCommits holds each revocation until the channel `proceed` is closed.
type slowCommits struct {
	*fakenode.Node
	arrived func()
	proceed chan struct{}
}

func (n slowCommits) Claim(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error) {
	if _, ok := fsm.Bare(calls[0].Command).(fsm.RevokeKey); ok {
		n.arrived()
		<-n.proceed
	}
	return n.Node.Claim(ctx, calls...)
}

// useUpChanges empties the tenant's bucket for changes.
func useUpChanges(t *testing.T, s *apitest.Server, key string) {
	t.Helper()
	for range apitest.ChangeWindow * apitest.ChangesPerSecond {
		apitest.MustHaveStatus(t, "a change", apitest.Call(t, s, "POST", "/v1/keys", `{}`, apitest.AsTenant(key)), 201)
	}
}

// TestOnlyOneRevocationIsExempt: all the requests find the key live, because none commits before each has met the limit.
func TestOnlyOneRevocationIsExempt(t *testing.T) {
	t.Parallel()
	const requests = 20
	n, key := fakenode.New(t, "n1")
	apitest.NewKey(n, "key_leaked", "9876543210")
	decided := make(chan struct{}, 2*requests)
	slow := slowCommits{n, func() { decided <- struct{}{} }, make(chan struct{})}
	s := apitest.NewServer(t, slow, nil)
	s.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	useUpChanges(t, s, key)
	before := len(n.Proposed())

	var limited atomic.Int32
	var all sync.WaitGroup
	for range requests {
		all.Go(func() {
			if apitest.Call(t, s, "DELETE", leakedKeyPath, "", apitest.AsTenant(key)).Code == http.StatusTooManyRequests {
				limited.Add(1)
			}
			decided <- struct{}{}
		})
	}
	for range requests {
		<-decided
	}
	close(slow.proceed)
	all.Wait()
	assert.Equal(t, "limited requests", limited.Load(), requests-1)

	apitest.WantProblem(t, apitest.Call(t, s, "DELETE", leakedKeyPath, "", apitest.AsTenant(key)), problem.RateLimited)
	apitest.WantProblem(t, apitest.Call(t, s, "DELETE", "/v1/keys/key_unknown", "", apitest.AsTenant(key)), problem.NotFound)
	assert.Equal(t, "proposed commands", len(n.Proposed())-before, 1)
}

func TestFailedRevocationKeepsItsExemption(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	apitest.NewKey(n, "key_leaked", "9876543210")
	s := apitest.NewServer(t, n, nil)
	useUpChanges(t, s, key)
	n.Failure = []error{nil, cluster.ErrBusy} // the request catches up, and then proposes
	apitest.WantProblem(t, apitest.Call(t, s, "DELETE", leakedKeyPath, "", apitest.AsTenant(key)), problem.Busy)
	apitest.MustHaveStatus(t, "the retry", apitest.Call(t, s, "DELETE", leakedKeyPath, "", apitest.AsTenant(key)), 200)
}
