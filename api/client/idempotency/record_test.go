package idempotency

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestAnyBodyWithinTheLimitIsReplayed(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"\xff", "\x00", `"`, "a"} {
		body := strings.Repeat(part, maxBodyBytes)
		h := protect(t, fake(t), Config{}, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) })
		expect(t, h, post("/", ""), "200 "+body)
		expect(t, h, post("/", ""), "200 replayed "+body)
	}
}

// The client repeats only the save that met the outage, so that one must be one that the cluster accepts.
func TestASaveOutlastsAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		body, header string
		headers      int
	}{
		"plain": {body: "paid"}, "escapes": {body: strings.Repeat("\x00", 50_000)}, "a duplicate name": {body: `{"a":1,"a":2}`},
		"many headers": {"paid", "a", 70}, "a long header": {"paid", strings.Repeat("a", 9000), 1},
		"a header whose bytes do not fit": {"paid", strings.Repeat("é", 2000), 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &outage{behind: fake(t)}
			via, err := client.New(client.WithServers("http://outage.invalid"), client.WithAPIKey("key"), client.WithHTTPClient(&http.Client{Transport: cluster}))
			if err != nil {
				t.Fatal(err)
			}
			h := protect(t, via, Config{}, func(w http.ResponseWriter, _ *http.Request) {
				cluster.until = time.Now().Add(30 * time.Second)
				for i := range c.headers {
					w.Header().Set(fmt.Sprint("X-", i), c.header)
				}
				io.WriteString(w, c.body)
			})
			expect(t, h, post("/", ""), "200 "+c.body)
			via.Flush(t.Context())
			retry := send(protect(t, cluster.behind, Config{}, created), "POST")
			if retry.Body.String() != c.body {
				t.Errorf("%s: body of the retry = %.80q with status %d, want %.80q", name, retry.Body, retry.Code, c.body)
			}
			if got := retry.Header().Get("X-0"); strings.HasPrefix(c.header, "é") && got != c.header {
				t.Errorf("%s: X-0 of the retry = %.80q, want %.80q", name, got, c.header)
			}
		})
	}
}

// outage passes claims and saves on to a fake, but fails as a gateway does until a time.
type outage struct {
	behind *client.Client
	until  time.Time
}

func (o *outage) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := o.serve(w, r)
	res := w.Result()
	res.Request = r
	return res, err
}

func (o *outage) serve(w http.ResponseWriter, r *http.Request) error {
	if time.Now().Before(o.until) {
		w.WriteHeader(http.StatusBadGateway)
		return nil
	}
	var claim types.Claim
	var completion types.Completion
	text, _ := io.ReadAll(r.Body)
	var result any
	err := errors.Join(json.Unmarshal(text, &claim), json.Unmarshal(text, &completion))
	if err == nil && completion.Token == "" {
		result, err = o.behind.ClaimRecord(r.Context(), claim)
	} else if err == nil {
		result, err = o.behind.CompleteRecord(r.Context(), completion)
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		w.WriteHeader(int(e.Status))
		result, err = e.Problem, nil
	}
	json.NewEncoder(w).Encode(result)
	return err
}

func TestHeadersKeepTheirBytes(t *testing.T) {
	t.Parallel()
	c := fake(t)
	h := protect(t, c, Config{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Latin"], w.Header()["Utf"], w.Header()["Plain"] = []string{"caf\xe9", "b"}, []string{"é"}, []string{"a"}
		w.Header().Set("Syllecta-Bytes", "plain=Yg==")
	})
	expect(t, h, post("/", ""), "200")
	got := expect(t, h, post("/", ""), "200 replayed").Header
	for name, want := range map[string]string{"Latin": "caf\xe9, b", "Utf": "é", "Plain": "a"} {
		if got.Get(name) != want {
			t.Errorf("header %s of the replay = %q, want %q", name, got.Get(name), want)
		}
	}
	if got["Syllecta-Bytes"] != nil {
		t.Errorf("header Syllecta-Bytes of the replay = %q, want none", got["Syllecta-Bytes"])
	}
	found, err := c.Record(t.Context(), types.RecordQuery{Scope: "payments", Key: recordKey("alice", "k")})
	if err != nil {
		t.Fatal(err)
	}
	var saved map[string]string
	json.Unmarshal(found.Record.Headers, &saved)
	if got, want := saved["syllecta-bytes"], "latin=Y2Fm6SwgYg==, utf=w6k="; got != want {
		t.Errorf("saved header syllecta-bytes = %q, want %q", got, want)
	}
	if got, want := saved["utf"], "é"; got != want {
		t.Errorf("saved header utf = %q, want %q", got, want)
	}
}

func TestABodyShorterThanItsLengthIsNotWhole(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		method string
		status int // 0 leaves it to the middleware
		body   string
		retry  int
	}{{"POST", 200, "pa", 409}, {"POST", 0, "", 409}, {"POST", 200, "paid", 200}, {"POST", 304, "", 304}, {"HEAD", 200, "", 200}} {
		h := protect(t, fake(t), Config{Methods: []string{c.method}}, func(w http.ResponseWriter, _ *http.Request) {
			if w.Header().Set("Content-Length", "4"); c.status != 0 {
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}
		})
		send(h, c.method)
		retry := send(h, c.method)
		assert.Equal(t, fmt.Sprint("status of the retry for ", c), retry.Code, c.retry)
		assert.Equal(t, fmt.Sprint("replayed for ", c), retry.Header().Get("Idempotent-Replayed") != "", c.retry != 409)
	}
}

func TestOnlyAStatusWithoutABodyIsReplayedWithoutIt(t *testing.T) {
	t.Parallel()
	for status, want := range map[int64]string{200: "500 replayed", 402: "500 replayed", 204: "204 replayed", 304: "304 replayed"} {
		c := fake(t)
		_, err := c.CompleteRecord(t.Context(), types.Completion{
			Scope: "payments", Key: recordKey("alice", "k"), Status: status, Headers: marshal(map[string]string{formatHeader: omitted}),
		})
		assert.Must(t, err)
		expect(t, protect(t, c, Config{}, created), post("/", ""), want)
	}
}
