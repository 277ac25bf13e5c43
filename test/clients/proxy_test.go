package clients

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// listening starts a program, and waits until it listens on the address.
func (tn tenant) listening(t *testing.T, address string, line ...string) *testcluster.Process {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := testcluster.StartProcess(tn.command(t, line...), log, nil)
	assert.Must(t, err)
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			text, _ := os.ReadFile(log)
			t.Logf("output of %s:\n%s", line, text)
		}
	})
	eventually(t, address, func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil || p.HasExited()
	})
	return p
}

func (tn tenant) startProxy(t *testing.T, service string, flags ...string) (string, *testcluster.Process) {
	t.Helper()
	address := testcluster.FreeAddress(t)
	line := []string{*binary, "proxy", "--listen", address, "--upstream", "http://" + service, "--scope", "orders", "--principal-header", "X-User"}
	return address, tn.listening(t, address, append(line, flags...)...)
}

// placeOrder returns the status 0 if the connection fails.
func placeOrder(via http.RoundTripper, address, name string) (status int, body string) {
	r := assert.MustGet(http.NewRequest("POST", "http://"+address+"/orders", strings.NewReader("order="+name)))
	r.Header = http.Header{"Idempotency-Key": {name}, "X-User": {"ann"}, "Content-Type": {"application/x-www-form-urlencoded"}, "Syllecta_Fence": {"forged"}}
	res, err := (&http.Client{Transport: via, Timeout: patience}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(text)
}

func TestProxyFailsOpenToAServiceWithAPrivateCA(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the system may ignore SSL_CERT_FILE")
	}
	t.Parallel()
	service := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.FormValue("order")) }))
	defer service.Close()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"title":"Used up","code":"usage_limit_exceeded"}`, http.StatusTooManyRequests)
	}))
	defer node.Close()
	ca, address := filepath.Join(t.TempDir(), "ca.pem"), testcluster.FreeAddress(t)
	assert.Must(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Certificate().Raw}), 0o600))
	newTenant(t).listening(t, address, "env", "SSL_CERT_FILE="+ca, "SYLLECTA_SERVER="+node.URL, *binary, "proxy", "--listen", address,
		"--upstream", service.URL, "--scope", "orders", "--principal-header", "X-User", "--fail-open")
	if status, body := placeOrder(browser, address, "open"); status != 200 || body != "open" {
		t.Errorf("got %d %s", status, body)
	}
}

// TestProxy races 64 callers for each key through two proxies. The leader dies while the service works on the second key, and both
// proxies get SIGTERM during the last.
func TestProxy(t *testing.T) {
	for name, command := range map[string]func(address string) []string{
		"flask": func(address string) []string {
			_, port, _ := net.SplitHostPort(address)
			return []string{"python/.venv/bin/flask", "--app", "testdata/shop.py", "run", "--port", port}
		},
		"php": func(address string) []string { return []string{"php", "-S", address, "testdata/shop.php"} },
	} {
		t.Run(name, func(t *testing.T) {
			tn, dir, service := newTenant(t), t.TempDir(), testcluster.FreeAddress(t)
			testcluster.Need(t, command(service)[0])
			tn.listening(t, service, append([]string{"env", "PYTHONDONTWRITEBYTECODE=1", "SHOP_DIR=" + dir}, command(service)...)...)
			first, firstProcess := tn.startProxy(t, service)
			second, secondProcess := tn.startProxy(t, service)
			runs := func() string {
				text, _ := os.ReadFile(filepath.Join(dir, "runs"))
				return string(text)
			}
			respond := func(order string) { assert.Must(t, os.WriteFile(filepath.Join(dir, order), nil, 0o600)) }

			for _, order := range []string{"calm", "killed", "after"} {
				var tries atomic.Int32
				var callers sync.WaitGroup
				responses := make([]string, 64)
				for i := range responses {
					callers.Go(func() {
						for try, end := i, time.Now().Add(patience); time.Now().Before(end) && t.Context().Err() == nil; try++ {
							status, body := placeOrder(browser, []string{first, second}[try%2], order)
							tries.Add(1)
							if responses[i] = fmt.Sprint(status, " ", body); status != 409 && status != 503 {
								return
							}
							time.Sleep(250 * time.Millisecond)
						}
					})
				}
				eventually(t, "the run and the retries", func() bool { return strings.Contains(runs(), order) && tries.Load() >= 63 })
				if order == "killed" {
					leader, _, err := cluster.Leader()
					assert.Must(t, err)
					assert.Must(t, cluster.Restart(leader)) // the response is saved during the election
				}
				respond(order)
				callers.Wait()
				for _, got := range responses {
					if got != responses[0] || !strings.HasPrefix(got, `201 {"receipt"`) {
						t.Fatalf("%s: one caller got %s, another %s", order, responses[0], got)
					}
				}
			}
			assert.Must(t, cluster.WaitReady())

			drained := make(chan int, 1)
			go func() {
				status, _ := placeOrder(browser, first, "drained")
				drained <- status
			}()
			eventually(t, "the last run", func() bool { return strings.Contains(runs(), "drained") })
			firstProcess.Signal(syscall.SIGTERM)
			secondProcess.Signal(syscall.SIGTERM)
			eventually(t, "the end of the listener", func() bool {
				status, _ := placeOrder(browser, first, "calm")
				return status == 0
			})
			respond("drained")
			if status := receive(t, "the response", drained); status != 201 {
				t.Errorf("got %d after SIGTERM", status)
			}
			for _, p := range []*testcluster.Process{firstProcess, secondProcess} {
				if !p.AwaitExit() || p.ExitCode() != 0 {
					t.Error("a proxy has not ended well")
				}
			}
			if !regexp.MustCompile(`^calm \d+\nkilled \d+\nafter \d+\ndrained \d+\n$`).MatchString(runs()) {
				t.Errorf("want one run with a fence for each key, got:\n%s", runs())
			}
		})
	}
}
