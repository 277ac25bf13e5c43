package pipeline_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestServeDrains(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	n.Block = true
	s := apitest.NewServer(t, n, nil)
	v := apitest.Serve(t, s)
	answer := make(chan string, 1)
	body := `{"scope":"s","key":"k","waitMs":30000}`
	go func() {
		answer <- v.Raw(t, fmt.Sprintf("POST /v1/record HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n"+
			"Connection: close\r\nContent-Length: %d\r\n\r\n%s", key, len(body), body))
	}()
	testcluster.Eventually(t, "the claim to wait", func() bool { return apitest.InFlight(s) == 1 })
	v.Stop()
	if err := <-v.Done; err != nil {
		t.Errorf("Serve: %v", err)
	}
	if got := <-answer; !strings.HasPrefix(got, "HTTP/1.1 503") || !strings.Contains(got, problem.OutcomeUnknown.Code) {
		t.Errorf("the claim that waited was told %q", got)
	}
	if _, err := net.Dial("tcp", v.Addr); err == nil {
		t.Error("still listening")
	}
}

// A busy machine may use up the half second that the connection has for its request, so the test has several attempts.
func TestServeRespondsOnAcceptedConnection(t *testing.T) {
	t.Parallel()
	const request = "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
	const attempts = 10
	for range attempts {
		v := apitest.Serve(t, apitest.NewServer(t, nil, nil))
		conn := assert.MustGet(net.Dial("tcp", v.Addr))
		defer conn.Close()
		v.Raw(t, request) // the server accepts connections in order, so it has now accepted conn
		v.Stop()
		testcluster.Eventually(t, "the port is closed", func() bool {
			probe, err := net.Dial("tcp", v.Addr)
			if err == nil {
				probe.Close()
			}
			return err != nil
		})
		fmt.Fprint(conn, request)
		got, _ := io.ReadAll(conn)
		assert.Must(t, <-v.Done)
		if strings.HasPrefix(string(got), "HTTP/1.1 200") {
			return
		}
	}
	t.Errorf("a request after the port was closed got no response in %d attempts", attempts)
}

func TestServeFails(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if err := apitest.NewServer(t, nil, nil).Serve(context.Background(), l); err == nil {
		t.Error("served on a closed listener")
	}
}

func TestSmuggledRequestIsNotRead(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	v := apitest.Serve(t, s)
	got := v.Raw(t, "PUT /v1/record HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "+key+"\r\n"+
		"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n"+
		"15\r\n{\"scope\":\"s\",\"key\":1}\r\n0\r\n\r\n"+"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
	if strings.Count(got, "HTTP/1.1 ") != 1 || !strings.Contains(got, "Connection: close") {
		t.Errorf("got %q", got)
	}
}

func TestHeaderLimit(t *testing.T) {
	t.Parallel()
	v := apitest.Serve(t, apitest.NewServer(t, nil, nil))
	get := func(bytes int) string {
		return v.Raw(t, "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX: "+strings.Repeat("x", bytes)+"\r\n\r\n")
	}
	if got := get(pipeline.MaxHeaderBytes - 200); !strings.HasPrefix(got, "HTTP/1.1 200") {
		t.Errorf("below the limit: %.60q", got)
	}
	if got := get(pipeline.MaxHeaderBytes); !strings.HasPrefix(got, "HTTP/1.1 431") || !strings.Contains(got, `"code":"headers_too_large"`) {
		t.Errorf("above the limit: %.60q", got)
	}
	if got := get(pipeline.HardHeaderBytes + 8<<10); !strings.HasPrefix(got, "HTTP/1.1 431") {
		t.Errorf("far above the limit: %.60q", got)
	}
}

func TestPathsInDisguiseAreRefused(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	body := `{"scope":"s","key":"k"}`
	for _, path := range []string{
		"/v1%2Frecord", "/v1%2frecord", "//v1/record", "/v1//record", "/v1/./record", "/v1/../v1/record", "/%76%31/record",
		"/v1/record%00", "/v1/record%0a", "/v1/record%7f", "/v1/%2e%2e/v1/record", "/v1/record/",
		"/V1/record", "/v1/record/.",
		"/v1/record%ff", "/.env", "/.git/config", "/wp-login.php", "/index.php", "http://host//v1/record",
	} {
		apitest.WantProblem(t, apitest.Call(t, s, "POST", path, body, apitest.AsTenant(key)), problem.NotFound)
	}
	if len(n.Proposed()) != 0 {
		t.Error("a refused request reached the node")
	}
	if w := apitest.Call(t, s, "POST", "/v1/record", body, apitest.AsTenant(key)); w.Code != http.StatusOK {
		t.Errorf("the plain path: %d %s", w.Code, w.Body)
	}
}

func TestMethodNotAllowed(t *testing.T) {
	t.Parallel()
	s := apitest.NewServer(t, nil, nil)
	w := apitest.Call(t, s, "PATCH", "/v1/record", "")
	apitest.WantProblem(t, w, problem.MethodNotAllowed)
	if got := w.Header().Get("Allow"); got != "DELETE, GET, POST, PUT" {
		t.Errorf("Allow: %q", got)
	}
	apitest.WantProblem(t, apitest.Call(t, s, "OPTIONS", "/v1/record", ""), problem.MethodNotAllowed)
	apitest.WantProblem(t, apitest.Call(t, s, "OPTIONS", "*", ""), problem.NotFound)
	apitest.WantProblem(t, apitest.Call(t, s, "CONNECT", "example.com:443", ""), problem.NotFound)
}
