package idempotency

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func send(h http.Handler, method string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), post("/", "")
	r.Method = method
	h.ServeHTTP(w, r)
	return w
}

// pausing stands for a process that is paused between claim and handler, where the middleware first looks at the headers.
type pausing struct {
	http.ResponseWriter
	pause func()
}

func (p pausing) Header() http.Header {
	p.pause()
	return p.ResponseWriter.Header()
}

func TestTheHandlerNeverBeginsOnALostLease(t *testing.T) {
	for _, overtaken := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c, clock := clienttest.New(t)
			runs := 0
			h := protect(t, c, Config{Lease: time.Minute, AtLeastOnce: true}, func(w http.ResponseWriter, r *http.Request) {
				if runs++; r.Context().Err() == nil {
					created(w, r)
				}
			})
			w := httptest.NewRecorder()
			h.ServeHTTP(pausing{w, sync.OnceFunc(func() {
				time.Sleep(time.Minute)
				if clock.Advance(2 * time.Minute); overtaken {
					expect(t, h, post("/", ""), "201 paid")
				}
			})}, post("/", ""))
			if runs != 1 || w.Code != http.StatusCreated {
				t.Errorf("overtaken is %t: got status %d after %d runs, want 201 after 1", overtaken, w.Code, runs)
			}
		})
	}
}

func TestReleaseStatuses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		listed []int
		want   string
	}{{nil, "[429]"}, {[]int{}, "[429]"}, {[]int{503}, "[503 429]"}, {[]int{502}, "[502 429]"}} {
		var released []int
		for _, status := range []int{500, 502, 503, 504, 429} {
			h := protect(t, fake(t), Config{ReleaseStatuses: c.listed}, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
			})
			if send(h, "POST"); send(h, "POST").Code != http.StatusConflict {
				released = append(released, status)
			}
		}
		if fmt.Sprint(released) != c.want {
			t.Errorf("%#v releases after %v, want %s", c.listed, released, c.want)
		}
	}
}

func TestOnlyANamed408FreesTheKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config Config
		retry  string
	}{
		"no list":                 {Config{}, "409"},
		"safe to repeat":          {Config{AtLeastOnce: true}, "408"},
		"an empty list":           {Config{ReleaseStatuses: []int{}}, "409"},
		"another status":          {Config{ReleaseStatuses: []int{503}}, "409"},
		"named":                   {Config{ReleaseStatuses: []int{408}}, "408"},
		"beside saved 5xx":        {Config{ReleaseStatuses: []int{}, KeepServerErrors: true}, "409"},
		"named, beside saved 5xx": {Config{ReleaseStatuses: []int{408}, KeepServerErrors: true}, "408"},
	} {
		t.Run(name, func(t *testing.T) {
			h := protect(t, fake(t), c.config, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestTimeout) })
			expect(t, h, post("/", ""), "408")
			expect(t, h, post("/", ""), c.retry)
		})
	}
}

func TestAnErrorNeverReleasesTheKey(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		config Config
		status int
		retry  string
	}{
		"401":                 {Config{}, 401, "409"},
		"429":                 {Config{}, 429, "409"},
		"a listed status":     {Config{ReleaseStatuses: []int{503}}, 503, "409"},
		"402":                 {Config{}, 402, "402 replayed"},
		"a redirect":          {Config{}, 303, "303 replayed"},
		"429, safe to repeat": {Config{AtLeastOnce: true}, 429, "429"},
	} {
		t.Run(name, func(t *testing.T) {
			h := protect(t, fake(t), tt.config, func(w http.ResponseWriter, r *http.Request) {
				NoteError(r.Context())
				w.WriteHeader(tt.status)
			})
			expect(t, h, post("/", ""), fmt.Sprint(tt.status))
			expect(t, h, post("/", ""), tt.retry)
		})
	}
}

// TestALockOfAnOlderClient has a fingerprint with the suffix that clients up to 0.16.0 append for AtMostOnce.
func TestALockOfAnOlderClient(t *testing.T) {
	t.Parallel()
	request := func(body string) *http.Request {
		r := post("/", body)
		r.Header.Set("Content-Type", "application/json")
		return r
	}
	const first, reordered = `{"a":1,"b":2}`, `{"b":2,"a":1}`
	c, clock := clienttest.New(t)
	_, err := c.ClaimRecord(t.Context(), types.Claim{
		Scope:       "payments",
		Key:         recordKey("alice", "k"),
		Fingerprint: hash(describeRequest(request(first), []byte(first))) + "#0123456789abcdef",
		Owner:       newCanonical(request(first), []byte(first)).opening + ":older",
	})
	assert.Must(t, err)

	h := protect(t, c, Config{}, created)
	expectCode(t, h, request(first), "409", "in_progress")
	expectCode(t, h, request(reordered), "409", "in_progress")
	expectBlocked(t, h, clock, request(first))
	expectBlocked(t, h, clock, request(reordered))
	expect(t, h, request(`{"a":2}`), "422")
}

func TestASlowCustomerDoesNotKeepTheLeaseAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, clock := clienttest.New(t)
		h := protect(t, c, Config{Lease: 3 * time.Second}, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "a bug", http.StatusInternalServerError)
		})
		cut, cutOff := context.WithCancel(t.Context())
		defer cutOff()
		go h.ServeHTTP(slowReader{httptest.NewRecorder(), time.Hour, cut, cutOff}, post("/", ""))
		for range 10 {
			time.Sleep(time.Second)
			synctest.Wait()
			clock.Advance(time.Second)
		}
		expectCode(t, h, post("/", ""), "409", "outcome_unknown")
	})
}

func TestNewRefusesOptionsThatCannotWork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		field  string
		config Config
	}{
		{"ReleaseStatuses", Config{ReleaseStatuses: []int{429}}},
		{"AtLeastOnce", Config{AtLeastOnce: true, ReleaseStatuses: []int{503}}},
		{"AtLeastOnce", Config{AtLeastOnce: true, AtMostOnce: true}},
		{"KeepServerErrors", Config{AtMostOnce: true, KeepServerErrors: true, ReleaseStatuses: []int{503}}},
		{"StreamTimeout", Config{StreamTimeout: -1}},
	} {
		c.config.Scope, c.config.Principal = "s", alice
		if _, err := New(fake(t), c.config); err == nil || !strings.Contains(err.Error(), c.field) {
			t.Errorf("error of New = %v, want one that names %s", err, c.field)
		}
	}
}

// slowReader is a customer who takes that long for each write.
type slowReader struct {
	http.ResponseWriter
	each   time.Duration
	cut    context.Context
	cutOff func()
}

func (s slowReader) Flush() {}

func (s slowReader) SetWriteDeadline(time.Time) error {
	s.cutOff()
	return nil
}

func (s slowReader) Write(b []byte) (int, error) {
	select {
	case <-time.After(s.each):
		return len(b), nil
	case <-s.cut.Done():
		return 0, io.ErrClosedPipe
	}
}

func TestStreamTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		parts, size int
		reading     time.Duration // 0 is a customer who has left
		want        string
	}{
		"whole":            {50, 1, 0, "50 parts in 50s, replayed 50 bytes"},
		"too large":        {50, 100 << 10, 0, "50 parts in 50s, omitted"},
		"endless":          {1000, 1, 0, "61 parts in 1m2s, locked"},
		"a slow customer":  {50, 1, 7 * time.Second, "50 parts in 1m51s, replayed 50 bytes"},
		"a quick customer": {100, 1, time.Millisecond, "100 parts in 1m40s, replayed 100 bytes"},
	} {
		synctest.Test(t, func(t *testing.T) {
			parts, began := 0, time.Now()
			config := Config{StreamTimeout: time.Minute + 600*time.Millisecond}
			h := protect(t, fake(t), config, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				for w.(http.Flusher).Flush(); parts < c.parts; parts++ {
					time.Sleep(time.Second)
					if _, err := w.Write(make([]byte, c.size)); err != nil {
						return
					}
				}
			})
			var customer http.ResponseWriter = hungUp{httptest.NewRecorder()}
			if c.reading > 0 {
				cut, cutOff := context.WithCancel(t.Context())
				customer = slowReader{httptest.NewRecorder(), c.reading, cut, cutOff}
			}
			h.ServeHTTP(customer, post("/", ""))
			got := fmt.Sprintf("%d parts in %s, ", parts, time.Since(began).Round(time.Second))
			if retry := send(h, "POST"); retry.Header().Get("Idempotent-Body-Omitted") != "" {
				got += "omitted"
			} else if retry.Code == http.StatusConflict {
				got += "locked"
			} else {
				got += fmt.Sprintf("replayed %d bytes", retry.Body.Len())
			}
			if got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		})
	}
}
