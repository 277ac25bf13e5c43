package api_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestRealNode(t *testing.T) {
	t.Parallel()
	n := apitest.OpenNode(t)
	s := apitest.NewServer(t, nil, nil)
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)
	id := `{"scope":"s","key":"k"}`
	if status, body := c.Do("POST", "/v1/record", id, c.Key); status != 200 || !strings.Contains(body, `"locked":true`) {
		t.Fatalf("claim: got %d %s, want 200 and a lock", status, body)
	}
	waited := make(chan string, 1)
	go func() {
		_, body := c.Do("POST", "/v1/record", `{"scope":"s","key":"k","waitMs":20000}`, c.Key)
		waited <- body
	}()
	testcluster.Eventually(t, "the claim to wait", func() bool { return apitest.InFlight(s) == 1 })
	put := `{"scope":"s","key":"k","body": {"b":1.0,"a":[]} }`
	if status, body := c.Do("PUT", "/v1/record", put, c.Key); status != 200 {
		t.Fatalf("saving the result: got %d %s, want 200", status, body)
	}
	if body := <-waited; !strings.Contains(body, `"cached":true`) || !strings.Contains(body, `"body":{"b":1.0,"a":[]}`) {
		t.Errorf("whoever waited got %s", body)
	}
	if status, body := c.Do("GET", "/v1/record?scope=s&key=k", "", c.Key); !strings.Contains(body, `"state":"completed"`) {
		t.Errorf("reading the record: got %d %s, want the state completed", status, body)
	}
	if status, body := c.Do("GET", "/v1/admin/tenants/acme", "", fakenode.AdminToken); !strings.Contains(body, `"claims":1,"limit":0,`) {
		t.Errorf("reading the tenant: got %d %s, want one claim and no limit", status, body)
	}
	if status, body := c.Do("GET", "/v1/admin/status", "", fakenode.AdminToken); !strings.Contains(body, `"role":"leader"`) {
		t.Errorf("reading the status: got %d %s, want the role leader", status, body)
	}
	if status, body := c.Do("GET", "/readyz", "", ""); status != 200 || !strings.Contains(body, "[+]leader ok\n") {
		t.Errorf("/readyz: got %d %s, want 200 and a passed check of the leader", status, body)
	}
	var batch bytes.Buffer
	for i := range codec.MaxBatch {
		fmt.Fprintf(&batch, `,{"scope":"batch","key":"%d"}`, i)
	}
	status, body := c.Do("POST", "/v1/records", `{"records":[`+batch.String()[1:]+`]}`, c.Key)
	if status != 200 || strings.Count(body, `"locked":true`) != codec.MaxBatch {
		t.Errorf("largest batch: got %d %.300s, want 200 and %d locks", status, body, codec.MaxBatch)
	}
}

// TestOneGrant has many callers ask for one lock at a time.
func TestOneGrant(t *testing.T) {
	t.Parallel()
	n := apitest.OpenNode(t)
	s := apitest.NewServer(t, nil, nil)
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)
	const callers, rounds = 16, 10
	for round := range rounds {
		var mu sync.Mutex
		var grants int
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				_, body := c.Do("POST", "/v1/record", fmt.Sprintf(`{"scope":"s","key":"%d"}`, round), c.Key)
				if strings.Contains(body, `"locked":true`) {
					mu.Lock()
					grants++
					mu.Unlock()
				}
			})
		}
		all.Wait()
		if grants != 1 {
			t.Errorf("round %d: %d grants", round, grants)
		}
	}
}

func TestRealNodeDrains(t *testing.T) {
	t.Parallel()
	n := apitest.OpenNode(t)
	s := apitest.NewServer(t, nil, nil)
	s.Attach(n)
	c, v := apitest.NewClient(t, s)
	c.Do("POST", "/v1/record", `{"scope":"s","key":"k"}`, c.Key)
	type answer struct {
		status int
		body   string
	}
	waited := make(chan answer, 1)
	go func() {
		status, body := c.Do("POST", "/v1/record", `{"scope":"s","key":"k","waitMs":30000}`, c.Key)
		waited <- answer{status, body}
	}()
	testcluster.Eventually(t, "the claim to wait", func() bool { return apitest.InFlight(s) == 1 })
	v.Stop()
	if err := <-v.Done; err != nil {
		t.Error(err)
	}
	if got := <-waited; got.status != 503 && !strings.Contains(got.body, `"locked":false`) {
		t.Errorf("the claim that waited was told %d %s", got.status, got.body)
	}
}
