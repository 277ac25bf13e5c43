package delivery

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestAnswers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		loopback   bool
		status     int
		body, want string
	}{
		"text":      {true, 422, "unknown order\n", "unknown order"},
		"masked":    {true, 500, `{"password":"` + strings.Repeat("x", 600) + `"}`, `{"password":"[redacted]"}`},
		"cut":       {true, 500, strings.Repeat("€", 200), strings.Repeat("€", 170)},
		"delivered": {true, 200, "thanks", ""},
		"inner":     {false, 403, "the intranet", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutbox(t)
			o.apply(fsm.UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadRawDebugWindow})
			s := o.source("default", serve(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}).URL, nil)
			start(t, o, func(w *Worker) { w.cfg.KeepLoopbackAnswers = c.loopback })
			e := o.waitAttempts(o.accept(s, "e"), 1)
			got, err := o.key().Open(AnswerPurpose(e.ID), []byte(e.Kept[0].Answer))
			if string(got) != c.want {
				t.Errorf("decrypted answer = %q (error %v), want %q", got, err, c.want)
			}
			if a := e.Kept[0]; c.want == "" && a.Answer != a.Withheld() {
				t.Errorf("stored answer = %q, want at most the reason why it is withheld", a.Answer)
			}
		})
	}
}

func TestAnswersOfInnerAddresses(t *testing.T) {
	t.Parallel()
	w := &Worker{cfg: Config{Guard: &Guard{allowed: prefixes("10.0.0.0/8", "9.9.9.0/24")}, KeepLoopbackAnswers: true}}
	for address, want := range map[string]bool{"8.8.8.8": true, "::1": true, "10.1.2.3": false, "9.9.9.9": false, "169.254.169.254": false} {
		if got := w.keepsAnswersOf(&net.TCPAddr{IP: net.ParseIP(address)}); got != want {
			t.Errorf("keepsAnswersOf(%s) = %v, want %v", address, got, want)
		}
	}
}

func TestRedirectShowsItsLocation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		loopback       bool
		status         int
		location, want string
	}{
		{true, 301, "https://shop.example/hooks/", "Location: https://shop.example/hooks/\nmoved"},
		{true, 302, "https://ann:pw@shop.example/login?state=abc#def", "Location: https://shop.example/login\nmoved"},
		{true, 302, "https://shop.example:8443/auth/token", "Location: https://shop.example:8443/auth/token\nmoved"},
		{true, 307, "/in/my-own-header", "Location: /in/[redacted]\nmoved"},
		{true, 307, "/users/ann@example.com", "Location: [redacted]\nmoved"},
		{true, 308, strings.Repeat("/x", 5_000), "Location: " + strings.Repeat("/x", 251)},
		{true, 302, "", "moved"},
		{true, 500, "/elsewhere", "moved"},
		{false, 302, "/intranet", ""},
	} {
		o := newOutbox(t)
		s := o.source("default", serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", c.location)
			w.WriteHeader(c.status)
			io.WriteString(w, "moved")
		}).URL, func(s *fsm.Source) { Headers{"X-Key": "my-own-header"}.Seal(o.key(), s) })
		start(t, o, func(w *Worker) { w.cfg.KeepLoopbackAnswers = c.loopback })
		e := o.waitAttempts(o.accept(s, "e"), 1)
		if got, _ := o.key().Open(AnswerPurpose(e.ID), []byte(e.Kept[0].Answer)); string(got) != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestOnlyAConnectionCanBlameTheEvent(t *testing.T) {
	t.Parallel()
	closing := hostile(t, func(conn net.Conn) { readRequest(conn) })
	for url, want := range map[string]bool{closing: true, "http://" + testcluster.FreeAddress(t): false} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		w := workerOf(t, newOutbox(t), nil)
		if got := w.send(w.transports.of("http"), request, nil); got.err == nil || got.connected != want {
			t.Errorf("the response is %+v, want a failure with connected %t", got, want)
		}
	}
}

func TestWithheldAnswers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keep                     bool
		status                   int
		body                     string
		wantWithheld, wantAnswer string
	}{
		"by default":     {status: 500, body: "no order", wantWithheld: fsm.WithheldAllowedRange},
		"with opt-in":    {keep: true, status: 500, body: "no order", wantAnswer: "no order"},
		"without a body": {status: 500},
		"after success":  {status: 200, body: "thanks"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutbox(t)
			o.apply(fsm.UpdateTenant{Tenant: 1, SetPayloadPolicy: true, PayloadPolicy: fsm.PayloadRawDebugWindow})
			s := o.source("default", serve(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}).URL, nil)
			start(t, o, func(w *Worker) { w.cfg.KeepPrivateAnswers = c.keep })
			e := o.waitAttempts(o.accept(s, "e"), 1)
			if got := e.Kept[0].Withheld(); got != c.wantWithheld {
				t.Errorf("Withheld() = %q, want %q", got, c.wantWithheld)
			}
			if got, _ := o.key().Open(AnswerPurpose(e.ID), []byte(e.Kept[0].Answer)); string(got) != c.wantAnswer {
				t.Errorf("answer = %q, want %q", got, c.wantAnswer)
			}
		})
	}
}

func TestKeepPrivateAnswersCoversOnlyAllowedRanges(t *testing.T) {
	t.Parallel()
	w := &Worker{cfg: Config{Guard: &Guard{allowed: prefixes("10.0.0.0/8")}, KeepPrivateAnswers: true}}
	for address, want := range map[string]bool{"10.1.2.3": true, "192.168.0.1": false} {
		if got := w.keepsAnswersOf(&net.TCPAddr{IP: net.ParseIP(address)}); got != want {
			t.Errorf("keepsAnswersOf(%s) = %v, want %v", address, got, want)
		}
	}
	behindProxy := unresolved("shop.example:443")
	if w.keepsAnswersOf(behindProxy) {
		t.Error("the answers of an unknown address are kept")
	}
	if got := whyWithheld(behindProxy); got != fsm.WithheldUnknownAddress {
		t.Errorf("whyWithheld = %q, want %q", got, fsm.WithheldUnknownAddress)
	}
}
