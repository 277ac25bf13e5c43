package pipeline_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// loadingNode counts the contents that are loaded. before runs once, before the next one.
type loadingNode struct {
	*fakenode.Node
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
	return n.Node.Load(rec)
}

// withResults returns a server whose key i has a body of sizes[i] bytes.
func withResults(t *testing.T, change func(*api.Config), sizes ...int) (*apitest.Server, *loadingNode, string) {
	fake, key := fakenode.New(t, "n1")
	for i, size := range sizes {
		fake.Apply(fsm.Complete{
			ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: fmt.Sprint(i)}, Status: 200, Headers: []byte("{}"), TTLMs: 3_600_000,
			Body: []byte(`"` + strings.Repeat("x", size-2) + `"`),
		})
	}
	n := &loadingNode{Node: fake}
	return apitest.NewServer(t, n, change), n, key
}

func reservedBytes(s *apitest.Server) int64 {
	return s.Pipeline.ResultMemory().Held()
}

func TestBatchLoadsOnlyWhatItSends(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	s, n, key := withResults(t, nil, fsm.MaxBodyBytes-100, 100)
	_, codes := apitest.SendBatch(t, s, key, append(slices.Repeat([]string{apitest.NewClaim(0)}, 255), apitest.NewClaim(1))...)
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
		s.Pipeline.ResultMemory().Add(2, pipeline.MaxResultBytes)
		requests := [][3]string{
			{"POST", "/v1/record", apitest.ClaimOf(0)}, {"GET", "/v1/record?scope=s&key=0"}, {"GET", "/v1/record?scope=s&key=0&consistency=stale"},
			{"GET", "/v1/records?state=completed"}, {"GET", "/v1/events"},
		}
		for _, r := range requests {
			apitest.WantProblem(t, apitest.Call(t, s, r[0], r[1], r[2], apitest.AsTenant(key)), problem.Busy)
		}
		if _, codes := apitest.SendBatch(t, s, key, apitest.NewClaim(0), apitest.NewClaim(2)); codes != "busy ok" || n.loads.Load() != 0 {
			t.Errorf("%d loads, and a batch got %s", n.loads.Load(), codes)
		}
		if w := apitest.Call(t, s, "POST", "/v1/record", apitest.ClaimOf(1), apitest.AsTenant(key)); w.Code != 200 || w.Body.Len() < 8<<10 {
			t.Errorf("a small replay got %d", w.Code)
		}
		time.AfterFunc(time.Second, func() { s.Pipeline.ResultMemory().Add(2, -pipeline.MaxResultBytes) })
		for i, r := range requests {
			w := apitest.Call(t, s, r[0], r[1], r[2], apitest.AsTenant(key))
			if w.Code != 200 {
				t.Errorf("%s: status = %d, want 200", r[1], w.Code)
			}
			if i < 3 && w.Body.Len() < 64<<10 {
				t.Errorf("%s: the body has %d bytes, want at least %d", r[1], w.Body.Len(), 64<<10)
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
		s.Pipeline.ResultMemory().Add(2, pipeline.MaxResultBytes)
		began := time.Now()
		if _, codes := apitest.SendBatch(t, s, key, apitest.NewClaim(0), apitest.NewClaim(2)); codes != "busy ok" || time.Since(began) > time.Second {
			t.Errorf("a batch with a new lock got %s after %v", codes, time.Since(began))
		}
		// A follower that forwards the batch has the same timeout, and began earlier.
		began = time.Now()
		if _, codes := apitest.SendBatch(t, s, key, apitest.NewClaim(0)); codes != "busy" || time.Since(began) > s.Config.RequestTimeout/2 {
			t.Errorf("a batch of replays got %s after %v", codes, time.Since(began))
		}
	})
}

func TestRecordThatIsGoneBeforeItIsLoaded(t *testing.T) {
	t.Parallel()
	for _, r := range [][4]string{
		{"POST", "/v1/record", apitest.ClaimOf(0), `"locked":true`},
		{"POST", "/v1/batch", apitest.Operations(apitest.NewClaim(0)), `"locked":true`},
		{"POST", "/v1/records", `{"records":[` + apitest.ClaimOf(0) + `]}`, `"locked":true`},
		{"GET", "/v1/record?scope=s&key=0", "", `"state":"absent"`},
	} {
		s, n, key := withResults(t, nil, 64<<10)
		n.before = func() { n.Apply(fsm.Delete{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "0"}}) }
		if w := apitest.Call(t, s, r[0], r[1], r[2], apitest.AsTenant(key)); !strings.Contains(w.Body.String(), r[3]) {
			t.Errorf("%s %s: got %.200s, want it to contain %s", r[0], r[1], w.Body, r[3])
		}
	}
}

func TestOperationsOfShortBatchesCount(t *testing.T) {
	t.Parallel()
	s, _, key := withResults(t, nil, 100)
	s.Pipeline.TenantBytes().Add(1, pipeline.MaxTenantBytes/2)
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/batch", apitest.Operations(slices.Repeat([]string{apitest.NewClaim(0)}, 256)...), apitest.AsTenant(key)), problem.Busy)
	apitest.SendBatch(t, s, key, slices.Repeat([]string{apitest.NewClaim(0)}, pipeline.FreeOperations)...)
}

func TestStalledClientKeepsItsMemoryUntilAnotherNeedsIt(t *testing.T) {
	t.Parallel()
	s, _, key := withResults(t, func(c *api.Config) { c.RequestTimeout = time.Minute }, fsm.MaxBodyBytes)
	s.Pipeline.TightenResultMemory(20*time.Millisecond, 10<<20)
	conn, err := net.Dial("tcp", apitest.Serve(t, s).Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// It takes several responses to fill the buffers of the connection.
	body := apitest.Operations(slices.Repeat([]string{apitest.NewClaim(0)}, 8)...)
	fmt.Fprint(conn, strings.Repeat(fmt.Sprintf("POST /v1/batch HTTP/1.1\r\nHost: n1\r\n%s\r\nContent-Length: %d\r\n\r\n%s", apitest.AsTenant(key), len(body), body), 8))
	held := 0
	testcluster.Eventually(t, "a response to hold its memory", func() bool {
		time.Sleep(s.Pipeline.StalledAfter())
		if held++; reservedBytes(s) < pipeline.MaxBatchBodyBytes {
			held = 0
		}
		return held == 5
	})
	if w := apitest.Call(t, s, "POST", "/v1/record", apitest.ClaimOf(0), apitest.AsTenant(key)); w.Code != 200 {
		t.Errorf("the next replay got %d %.200s", w.Code, w.Body)
	}
	testcluster.Eventually(t, "the memory to be free", func() bool { return reservedBytes(s) == 0 })
}
