package client

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestOwnTransportGetsEachCallersContext has a transport that takes the tenant from the context, as one that sets the API key does.
func TestOwnTransportGetsEachCallersContext(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	synctest.Test(t, func(t *testing.T) {
		var renewals atomic.Int32
		s := script(func(r *http.Request, body []byte) (int, string) {
			time.Sleep(time.Millisecond)
			if want := fmt.Sprintf(`{"scope":"%v",`, r.Context().Value(tenantKey{})); string(body[:min(len(body), len(want))]) != want {
				t.Errorf("%s %s was sent in the context of %v", r.URL.Path, body, r.Context().Value(tenantKey{}))
			}
			if r.URL.Path == renewKind.path {
				renewals.Add(1)
			}
			_, response := forEach(body, granted)
			return http.StatusOK, response
		})
		c, err := New(WithServers("http://a"), WithAPIKey("k"), WithHTTPClient(&http.Client{Transport: s}))
		if err != nil {
			t.Fatal(err)
		}
		var callers sync.WaitGroup
		for _, tenant := range []string{"ann", "bob", "cy"} {
			callers.Go(func() {
				ctx := context.WithValue(t.Context(), tenantKey{}, tenant)
				work := func(context.Context, *Lock) (int, error) { time.Sleep(30 * time.Second); return 1, nil }
				if _, err := Once(ctx, c, tenant, "k", work); err != nil {
					t.Error(err)
				}
			})
		}
		if callers.Wait(); renewals.Load() != 3 {
			t.Errorf("got %d renewals, want 3", renewals.Load())
		}
	})
}

func TestWhoBatches(t *testing.T) {
	t.Parallel()
	own := WithHTTPClient(new(http.Client))
	for name, c := range map[string]struct {
		options  []Option
		traced   bool
		requests int32 // for 4 claims
	}{
		"by default":               {nil, false, 2},
		"own transport":            {[]Option{own}, false, 4},
		"own transport, asked":     {[]Option{own, WithBatching()}, false, 2},
		"asked, own transport":     {[]Option{WithBatching(), own}, false, 2},
		"httptrace":                {nil, true, 4},
		"httptrace, asked":         {[]Option{WithBatching()}, true, 2},
		"the last option decides":  {[]Option{WithBatching(), WithoutBatching()}, false, 4},
		"the last option, batches": {[]Option{WithoutBatching(), WithBatching()}, false, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			shared, err := New(append(c.options, WithServers("http://a"), WithAPIKey("k"))...)
			if err != nil {
				t.Fatal(err)
			}
			var requests atomic.Int32
			shared.http.Transport = script(func(_ *http.Request, body []byte) (int, string) {
				requests.Add(1)
				time.Sleep(time.Millisecond)
				_, response := forEach(body, granted)
				return http.StatusOK, response
			})
			ctx := t.Context()
			if c.traced {
				ctx = httptrace.WithClientTrace(ctx, new(httptrace.ClientTrace))
			}
			var callers sync.WaitGroup
			for i := range 4 {
				callers.Go(func() { shared.Claim(ctx, "s", fmt.Sprint(i)) })
				synctest.Wait()
			}
			if callers.Wait(); requests.Load() != c.requests {
				t.Errorf("%s: got %d requests, want %d", name, requests.Load(), c.requests)
			}
		})
	}
}
