package idempotency

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client/clienttest"
)

func slowly(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(30 * time.Second)
		handler(w, r)
	}
}

func busy(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }

// withDeadline is the kind of timeout middleware that waits for the handler.
func withDeadline(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
	}
}

// leaving is the kind that does not wait.
func leaving(next http.Handler) http.HandlerFunc {
	return withDeadline(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		go next.ServeHTTP(httptest.NewRecorder(), r)
		<-r.Context().Done()
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
}

func TestATimeoutOutside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, clock := clienttest.New(t)
		h := http.TimeoutHandler(protect(t, c, Config{Lease: 3 * time.Second}, slowly(created)), time.Second, "late")
		expect(t, h, post("/", ""), "503 late")
		for range 20 {
			clock.Advance(time.Second)
			time.Sleep(time.Second)
			expect(t, h, post("/", ""), "409")
		}
		time.Sleep(time.Minute)
		expect(t, h, post("/", ""), "201 replayed paid")
	})
}

func TestATimeoutInside(t *testing.T) {
	timeout := http.TimeoutHandler(slowly(created), time.Millisecond, "late")
	for _, tt := range []struct {
		name    string
		handler http.Handler
		want    string
	}{
		{"TimeoutHandler", timeout, "503 late"},
		{"behind a wrapper", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			timeout.ServeHTTP(struct{ http.ResponseWriter }{w}, r)
		}), "503 late"},
		{"another middleware", leaving(slowly(created)), "504"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, clock := clienttest.New(t)
				config := Config{AtLeastOnce: true}
				heir := protect(t, c, config, created)
				expect(t, protect(t, c, config, tt.handler.ServeHTTP), post("/", ""), tt.want)
				expect(t, heir, post("/", ""), "409")
				time.Sleep(time.Minute)
				clock.Advance(time.Minute)
				expect(t, heir, post("/", ""), "201 paid")
			})
		})
	}
}

func TestATimeoutInsideOverridesAListedStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeout := http.TimeoutHandler(slowly(created), time.Millisecond, "late")
		h := protect(t, fake(t), Config{ReleaseStatuses: []int{503}}, timeout.ServeHTTP)
		expect(t, h, post("/", ""), "503 late")
		expect(t, h, post("/", ""), "409")
		time.Sleep(time.Minute)
	})
}

func TestAHandlersOwn503ReleasesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		same := func(h http.Handler) http.HandlerFunc { return h.ServeHTTP }
		for _, tt := range []struct {
			outside func(http.Handler) http.HandlerFunc
			inside  http.Handler
		}{
			{same, slowly(busy)},
			{same, http.TimeoutHandler(slowly(busy), time.Hour, "late")},
			{same, withDeadline(http.HandlerFunc(busy))},
			{withDeadline, withDeadline(slowly(busy))},
		} {
			c := fake(t)
			expect(t, tt.outside(protect(t, c, Config{AtLeastOnce: true}, tt.inside.ServeHTTP)), post("/", ""), "503")
			expect(t, protect(t, c, Config{}, created), post("/", ""), "201 paid")
		}
	})
}

func TestAtMostOnceAfterACallWithoutAResponse(t *testing.T) {
	t.Parallel()
	bank := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/drop" {
			panic(http.ErrAbortHandler)
		}
	}))
	defer bank.Close()
	for _, tt := range []struct {
		path   string
		config Config
		want   string
	}{
		{"/drop", Config{ReleaseStatuses: []int{500}}, "409"},
		{"/ok", Config{ReleaseStatuses: []int{500}}, "201 paid"},
		{"/drop", Config{AtLeastOnce: true}, "201 paid"},
	} {
		c := fake(t)
		config := tt.config
		expect(t, protect(t, c, config, func(w http.ResponseWriter, r *http.Request) {
			charge, _ := http.NewRequestWithContext(r.Context(), http.MethodPost, bank.URL+tt.path, nil)
			if resp, err := bank.Client().Do(charge); err == nil {
				resp.Body.Close()
			}
			w.WriteHeader(http.StatusInternalServerError)
		}), post("/", ""), "500")
		expect(t, protect(t, c, config, created), post("/", ""), tt.want)
	}
}

func TestAtMostOnceAfterTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := protect(t, fake(t), Config{ReleaseStatuses: []int{503}}, slowly(busy))
		expect(t, withDeadline(h), post("/", ""), "503")
		expect(t, h, post("/", ""), "409")
	})
}
