package delivery

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestCustomHeadersArrive(t *testing.T) {
	t.Parallel()
	o := newOutbox(t)
	elsewhere, elsewhereURL := newReceiver(t)
	got := make(chan http.Header, 1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		got <- r.Header
		w.Header().Set("Location", elsewhereURL)
		w.WriteHeader(http.StatusTemporaryRedirect)
		fmt.Fprintf(w, "%s is unknown", r.Header.Get("X-Api-Key"))
	}).URL
	s := o.source("default", url, func(s *fsm.Source) {
		s.Raw = true
		Headers{"X-Api-Key": "plain words", "Authorization": "Bearer a:b"}.Seal(o.key(), s)
	})
	start(t, o, func(w *Worker) { w.cfg.KeepLoopbackAnswers = true })
	e := o.waitAttempts(o.accept(s, "e"), 1)
	h := <-got
	sent := fmt.Sprint(h["X-Api-Key"], h["Authorization"], h["Syllecta-Original-X-Api-Key"])
	assert.Equal(t, "X-Api-Key, Authorization and Syllecta-Original-X-Api-Key", sent, "[plain words] [Bearer a:b] [123]")
	want := "Location: " + elsewhereURL + "\n[redacted] is unknown"
	if answer, err := o.key().Open(AnswerPurpose(e.ID), []byte(e.Kept[0].Answer)); string(answer) != want {
		t.Errorf("answer = %q (error %v), want %q", answer, err, want)
	}
	if len(elsewhere.got()) > 0 {
		t.Error("the redirect was followed")
	}
	other := *s
	other.PublicID = "src_other"
	if _, err := OpenHeaders(o.key(), &other); err == nil {
		t.Error("another destination can use the headers")
	}
}

func TestEchoesAreMasked(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"Bearer abcdefghijkl", "Bearer: (abcdefghijkl)", "Bearer: ([redacted])"},
		{"abcdefghijkl", "xabcdefghi…", "x[redacted]…"},
		{"ab/cd+ef/gh==", `"ab\/cd+ef\/gh==" ab%2Fcd%2Bef%2Fgh%3D%3D`, `"[redacted]" [redacted]`},
		{"a<b&c", `a&lt;b&amp;c a\u003cb\u0026c a<b&c`, "[redacted] [redacted] [redacted]"},
		{"Basic YW5uOnNlc2FtZQ==", "ann:sesame, sesame, (YW5uOnNlc2FtZQ)", "[redacted], [redacted], ([redacted])"},
		{"2", "422: version 2", "422: version [redacted]"},
		{"=", "größer", "größer"},
	} {
		if got := (Headers{"X": c[0]}).mask(c[1]); got != c[2] {
			t.Errorf("%q: got %q, want %q", c[0], got, c[2])
		}
	}
}

func TestKeepsHeaders(t *testing.T) {
	t.Parallel()
	for urls, want := range map[string]bool{
		"https://a.example/x https://A.example:443/y?z": true, "http://a.example https://a.example": true,
		"http://a.example:81 https://a.example:81": true, "http://a.example:81 https://a.example": false,
		"https://a.example https://b.a.example": false, "https://a.example https://a.example:8443": false,
		"https://a.example http://a.example:443": false, "https://a.example https://a.example@b.example": false,
		"https://a.example ": false, "https://a.example %": false,
	} {
		if from, to, _ := strings.Cut(urls, " "); KeepsHeaders(from, to) != want {
			t.Errorf("%s: want %v", urls, want)
		}
	}
}

func TestTimeoutOfADestination(t *testing.T) {
	for timeoutMs, want := range map[int64]int64{0: 15_000, 1_000: 1_000, fsm.MaxTimeoutMs: fsm.MaxTimeoutMs} {
		play(t, fmt.Sprint(timeoutMs), hang, func(s *fsm.Source) { s.TimeoutMs = timeoutMs }, func(t *testing.T, s *scene) {
			id := s.accept(s.source, "bad")
			time.Sleep(time.Duration(want)*time.Millisecond + time.Second)
			kept := s.event(id).Kept
			if len(kept) != 1 {
				t.Fatalf("attempts = %+v, want one", kept)
			}
			assert.Equal(t, "LatencyMs", kept[0].LatencyMs, want)
			assert.Equal(t, "error of the attempt", kept[0].Error, failedTimeout)
		})
	}
}

// TestLongTimeoutsLeaveRoom has destinations that hang for minutes, with enough events to use up all attempts.
func TestLongTimeoutsLeaveRoom(t *testing.T) {
	play(t, "hanging", hang, func(s *fsm.Source) { s.MaxConcurrency = fsm.MaxSourceConcurrency }, func(t *testing.T, s *scene) {
		long := func(name string) *fsm.Source {
			return s.outbox.source(name, s.source.CallbackURL, func(s *fsm.Source) {
				s.TimeoutMs, s.MaxConcurrency = fsm.MaxTimeoutMs, fsm.MaxSourceConcurrency
			})
		}
		hangs := func(name string, want int64) {
			source := long(name)
			for i := range fsm.MaxSourceConcurrency {
				s.accept(source, fmt.Sprint("bad", i))
			}
			time.Sleep(time.Second)
			if got := s.inFlight.Load(); got != want {
				t.Errorf("%d attempts hang, want %d", got, want)
			}
		}
		delivers := func(source *fsm.Source) {
			id := s.accept(source, "good")
			time.Sleep(time.Second)
			if status := s.event(id).Status; status != fsm.EventProcessed {
				t.Errorf("status of the event of %s = %v, want %v", source.Name, status, fsm.EventProcessed)
			}
		}
		hangs("a", 100)
		delivers(long("quick"))
		hangs("b", 173)
		hangs("c", 174)
		delivers(s.source)
		delivers(long("last"))

		began := time.Now()
		s.stop()
		synctest.Wait()
		assert.Equal(t, "attempts in flight after stepping down", s.inFlight.Load(), 0)
		if took := time.Since(began); took > 0 {
			t.Errorf("stepping down took %v, want no time", took)
		}
	})
}
