package api

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// loadingNode counts the contents that are loaded. before runs once, before the next one.
type loadingNode struct {
	*fakeNode
	loads  atomic.Int64
	before func()
}

func (n *loadingNode) Load(rec *fsm.Record) bool {
	if before := n.before; before != nil {
		n.before = nil
		before()
	}
	if rec.Omitted != nil {
		n.loads.Add(1)
	}
	return n.fakeNode.Load(rec)
}

// withResults returns a server whose key i has a body of sizes[i] bytes.
func withResults(t *testing.T, change func(*Config), sizes ...int) (*Server, *loadingNode, string) {
	fake, key := newFakeNode(t, "n1")
	for i, size := range sizes {
		fake.apply(fsm.Complete{
			ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: fmt.Sprint(i)}, Status: 200, Headers: []byte("{}"), TTLMs: 3_600_000,
			Body: []byte(`"` + strings.Repeat("x", size-2) + `"`),
		})
	}
	n := &loadingNode{fakeNode: fake}
	return newTestServer(t, n, change), n, key
}

func reservedBytes(s *Server) int64 {
	s.resultMemory.mu.Lock()
	defer s.resultMemory.mu.Unlock()
	return s.resultMemory.total
}

func TestBatchLoadsOnlyWhatItSends(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	s, n, key := withResults(t, nil, fsm.MaxBodyBytes-100, 100)
	_, codes := sendBatch(t, s, key, append(slices.Repeat([]string{newClaim(0)}, 255), newClaim(1))...)
	if want := strings.Repeat("ok ", 8) + strings.Repeat("body_too_large ", 247) + "ok"; codes != want || n.loads.Load() != 8 {
		t.Errorf("%d loads for %s", n.loads.Load(), codes)
	}
	if left := reservedBytes(s); left != 0 {
		t.Errorf("%d bytes stay reserved", left)
	}
}

func TestLargeResponsesWaitForMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, n, key := withResults(t, nil, 64<<10, 8<<10)
		s.resultMemory.add(2, maxResultBytes)
		requests := [][3]string{
			{"POST", "/v1/record", claimOf(0)}, {"GET", "/v1/record?scope=s&key=0"}, {"GET", "/v1/record?scope=s&key=0&consistency=stale"},
			{"GET", "/v1/records?state=completed"}, {"GET", "/v1/events"},
		}
		for _, r := range requests {
			wantProblem(t, call(t, s, r[0], r[1], r[2], asTenant(key)), problem.Busy)
		}
		if _, codes := sendBatch(t, s, key, newClaim(0), newClaim(2)); codes != "busy ok" || n.loads.Load() != 0 {
			t.Errorf("%d loads, and a batch got %s", n.loads.Load(), codes)
		}
		if w := call(t, s, "POST", "/v1/record", claimOf(1), asTenant(key)); w.Code != 200 || w.Body.Len() < 8<<10 {
			t.Errorf("a small replay got %d", w.Code)
		}
		time.AfterFunc(time.Second, func() { s.resultMemory.add(2, -maxResultBytes) })
		for i, r := range requests {
			if w := call(t, s, r[0], r[1], r[2], asTenant(key)); w.Code != 200 || i < 3 && w.Body.Len() < 64<<10 {
				t.Errorf("%s got %d with %d bytes", r[1], w.Code, w.Body.Len())
			}
		}
		if left := reservedBytes(s); left != 0 {
			t.Errorf("%d bytes stay reserved", left)
		}
	})
}

func TestABatchDoesNotWithholdItsLocksForMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, _, key := withResults(t, nil, 64<<10)
		s.resultMemory.add(2, maxResultBytes)
		began := time.Now()
		if _, codes := sendBatch(t, s, key, newClaim(0), newClaim(2)); codes != "busy ok" || time.Since(began) > time.Second {
			t.Errorf("a batch with a new lock got %s after %v", codes, time.Since(began))
		}
		// A follower that forwards the batch has the same timeout, and began earlier.
		began = time.Now()
		if _, codes := sendBatch(t, s, key, newClaim(0)); codes != "busy" || time.Since(began) > s.cfg.RequestTimeout/2 {
			t.Errorf("a batch of replays got %s after %v", codes, time.Since(began))
		}
	})
}

func TestRecordThatIsGoneBeforeItIsLoaded(t *testing.T) {
	t.Parallel()
	for _, r := range [][4]string{
		{"POST", "/v1/record", claimOf(0), `"locked":true`},
		{"POST", "/v1/batch", operations(newClaim(0)), `"locked":true`},
		{"POST", "/v1/records", `{"records":[` + claimOf(0) + `]}`, `"locked":true`},
		{"GET", "/v1/record?scope=s&key=0", "", `"state":"absent"`},
	} {
		s, n, key := withResults(t, nil, 64<<10)
		n.before = func() { n.apply(fsm.Delete{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "0"}}) }
		if w := call(t, s, r[0], r[1], r[2], asTenant(key)); !strings.Contains(w.Body.String(), r[3]) {
			t.Errorf("%s %s got %.200s", r[0], r[1], w.Body)
		}
	}
}

func TestOperationsOfShortBatchesCount(t *testing.T) {
	t.Parallel()
	s, _, key := withResults(t, nil, 100)
	s.tenantBytes.add(1, maxTenantBytes/2)
	wantProblem(t, call(t, s, "POST", "/v1/batch", operations(slices.Repeat([]string{newClaim(0)}, 256)...), asTenant(key)), problem.Busy)
	sendBatch(t, s, key, slices.Repeat([]string{newClaim(0)}, freeOperations)...)
}

func TestStalledClientKeepsItsMemoryUntilAnotherNeedsIt(t *testing.T) {
	t.Parallel()
	s, _, key := withResults(t, func(c *Config) { c.RequestTimeout = time.Minute }, fsm.MaxBodyBytes)
	s.stalledAfter, s.resultMemory.limit = 20*time.Millisecond, func() int64 { return 10 << 20 }
	conn, err := net.Dial("tcp", serve(t, s).addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// It takes several responses to fill the buffers of the connection.
	body := operations(slices.Repeat([]string{newClaim(0)}, 8)...)
	fmt.Fprint(conn, strings.Repeat(fmt.Sprintf("POST /v1/batch HTTP/1.1\r\nHost: n1\r\n%s\r\nContent-Length: %d\r\n\r\n%s", asTenant(key), len(body), body), 8))
	held := 0
	testcluster.Eventually(t, "a response to hold its memory", func() bool {
		time.Sleep(s.stalledAfter)
		if held++; reservedBytes(s) < maxBatchBodyBytes {
			held = 0
		}
		return held == 5
	})
	if w := call(t, s, "POST", "/v1/record", claimOf(0), asTenant(key)); w.Code != 200 {
		t.Errorf("the next replay got %d %.200s", w.Code, w.Body)
	}
	testcluster.Eventually(t, "the memory to be free", func() bool { return reservedBytes(s) == 0 })
}

func TestNoTenantTakesAllResultMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newResultMemory(func() int64 { return 100 })
		ctx, cancel := context.WithCancel(t.Context())
		ask := func(tenant fsm.TenantID, bytes int64, times int) {
			for range times {
				go m.take(ctx, tenant, bytes)
				synctest.Wait()
			}
		}
		want := func(held ...int64) {
			t.Helper()
			synctest.Wait()
			m.mu.Lock()
			defer m.mu.Unlock()
			if got := []int64{m.byTenant[1], m.byTenant[2], m.byTenant[3]}; !slices.Equal(got, held) {
				t.Fatalf("the tenants hold %v, want %v", got, held)
			}
		}
		ask(1, 10, 20)
		ask(2, 10, 20)
		want(50, 20, 0)
		ask(3, 50, 1) // the others get no more until it fits
		m.add(2, -10)
		want(50, 10, 0)
		m.add(1, -10)
		want(40, 10, 50)
		cancel()
		want(40, 10, 50)
		if m.wanted() {
			t.Error("requests that gave up still wait")
		}
	})
}
