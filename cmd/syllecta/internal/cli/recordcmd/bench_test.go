package recordcmd

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/bench"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestBench runs the verb against a node that grants every claim. The names of the fields are fixed: scripts rely on them.
func TestBench(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		clitest.BodyOf(t, r)
		io.WriteString(w, `{"cached":false,"locked":true}`)
	})
	environ := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": "ck_fake_key_of_the_bench"}
	moment := []string{"bench", "claim", "--connections=2", "--duration=100ms", "--warm-up=0s"}
	out, errText, code := program.Run(t, environ, append(moment, "--json")...)
	var all, latency map[string]json.RawMessage
	if code != cli.ExitOK {
		t.Fatalf("exit code with --json = %d, want %d; stderr: %s", code, cli.ExitOK, errText)
	}
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		t.Fatalf("stdout = %q, want a JSON object: %v", out, err)
	}
	want := strings.Fields("connections durationSeconds errors generatorCpuMicrosPerRequest latencyMs latencyMsByCall " +
		"leader leaderChanges operations operationsPerSecond outcomes rate requests requestsPerSecond scenario " +
		"serverCpuMicrosPerRequest serverMaxRssBytes serverNodes unsent")
	if got := slices.Sorted(maps.Keys(all)); !slices.Equal(got, want) {
		t.Errorf("got fields\n%s\nwant\n%s", got, want)
	}
	if err := json.Unmarshal(all["latencyMs"], &latency); err != nil {
		t.Fatal(err)
	}
	want = strings.Fields("max mean p50 p90 p99 p999")
	if got := slices.Sorted(maps.Keys(latency)); !slices.Equal(got, want) {
		t.Errorf("fields of latencyMs = %s, want %s", got, want)
	}
	assert.Equal(t, "the field errors", string(all["errors"]), "{}")

	out, errText, code = program.Run(t, environ, moment...)
	assert.Equal(t, "exit code", code, cli.ExitOK)
	assert.Equal(t, "stderr", errText, "")
	assert.Contains(t, "stdout", out, "leader    "+node.URL+", for the whole run")
}

// TestBenchFailures has a node that refuses the whole load, and one that redirects to a stranger.
func TestBenchFailures(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	stranger := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://stranger.test/", http.StatusTemporaryRedirect)
	})
	for url, want := range map[string]struct {
		code    int
		message string
	}{
		node.URL:     {cli.ExitFailure, "no request succeeded"},
		stranger.URL: {cli.ExitUsage, "http://stranger.test; add it to --server"},
	} {
		environ := map[string]string{"SYLLECTA_SERVER": url, "SYLLECTA_API_KEY": "ck_fake_key_of_the_bench"}
		_, errText, code := program.Run(t, environ, "bench", "claim", "--connections=1", "--duration=100ms", "--warm-up=0s")
		if code != want.code || !strings.Contains(errText, want.message) {
			t.Errorf("%s: exit code %d, %q, want %d and %q", url, code, errText, want.code, want.message)
		}
	}
}

func TestBenchTable(t *testing.T) {
	t.Parallel()
	l := bench.Latency{Mean: 1.5, P50: 1, P90: 2, P99: 3.256, P999: 4, Max: 5}
	r := &bench.Result{
		Scenario: "contend", Connections: 64, Rate: 5000, DurationSeconds: 10, Requests: 49000, Operations: 25000, Unsent: 12,
		Errors:            map[string]int64{"no_leader": 2, "busy\x1b": 1},
		Outcomes:          bench.Outcomes{Locked: 24000, InProgress: 1000, Released: 24000},
		RequestsPerSecond: 4900, OperationsPerSecond: 2500, LatencyMs: l,
		LatencyMsByCall:              map[string]bench.Latency{"claim": l, "release": l},
		GeneratorCPUMicrosPerRequest: 12.34, ServerCPUMicrosPerRequest: 51.26, ServerNodes: 2, ServerMaxRSSBytes: 71_000_000,
		Leader: "http://10.0.0.1:4000", LeaderChanges: 1, NodesAsked: 3,
	}
	want := strings.ReplaceAll(`
SCENARIO  CONNECTIONS  RATE    SECONDS  REQUESTS  REQUESTS/S  OPERATIONS/S
contend            64  5000/s  10.0        49000  4900        2500

LATENCY IN MS  MEAN  P50   P90   P99   P99.9  MAX
claim          1.50  1.00  2.00  3.26  4.00   5.00
release        1.50  1.00  2.00  3.26  4.00   5.00
all            1.50  1.00  2.00  3.26  4.00   5.00

outcomes  locked 24000, in progress 1000, released 24000
errors    busy? 1, no_leader 2
unsent    12 scheduled requests found no free connection; lower --rate or raise --connections
CPU       51.3 µs per request on 2 of 3 nodes, 12.3 µs in this program
memory    71 MB in the largest node
leader    http://10.0.0.1:4000, at the end, after 1 change
`, "busy?", "busy\uFFFD")[1:]
	if got := benchText((&cli.Terminal{}), r); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	r.ServerNodes = 0
	r.LeaderChanges = 0
	r.Errors = nil
	got := benchText((&cli.Terminal{}), r)
	for _, want := range []string{
		"12.3 µs per request in this program; no node", "4000, for the whole run\n", "errors    none\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%s\nwithout %q", got, want)
		}
	}
}

func TestBenchRefusals(t *testing.T) {
	t.Parallel()
	node := clitest.NewAdminAPI(t, nil)
	environ := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": "ck_fake_key_of_the_bench"}
	for args, want := range map[string]string{
		"":                                    "bench needs a scenario",
		"nothing":                             `unknown scenario "nothing"; use one of claim, complete, replay`,
		"claim --connections 0":               "--connections: invalid value 0; it must be from 1 to 10000",
		"claim --rate -1":                     "--rate: invalid value -1; it must be from 0 to 1e+06",
		"claim --rate NaN":                    "--rate: invalid value NaN",
		"claim --duration 1ms":                "--duration: invalid value 1ms; it must be from 100ms to 24h0m0s",
		"claim --warm-up -1s":                 "--warm-up: invalid value -1s; it must be from 0s",
		"claim --timeout 10ms":                "--timeout: invalid value 10ms; it must be from 1s to 5m0s",
		"claim --key-bytes 23":                "--key-bytes: invalid value 23; it must be from 24 to 512",
		"complete --body-bytes 1":             "--body-bytes: invalid value 1; it must be from 2 to 1048576",
		"replay --keys -4":                    "--keys: invalid value -4; it must be from 1 to 10000000",
		"batch --batch-size 257":              "--batch-size: invalid value 257; it must be from 1 to 256",
		"claim --ttl-seconds 71":              "--ttl-seconds: invalid value 71; it must be from 72 to ",
		"claim --scope=":                      "length of --scope: invalid value 0; it must be from 1 to 128",
		"claim --server localhost":            `server: "localhost" is not allowed`,
		"claim --api-key-file " + t.TempDir(): "API key file",
		"claim --ca-file none":                "CA file: ",
	} {
		fields := strings.Fields("bench " + args)
		out, errText, code := program.Run(t, environ, fields...)
		assert.Equal(t, "exit code of bench "+args, code, cli.ExitUsage)
		assert.Equal(t, "stdout of bench "+args, out, "")
		assert.Contains(t, "stderr of bench "+args, errText, want)
	}
	if len(node.Requests) != 0 {
		t.Errorf("requests = %q, want none", node.Requests)
	}

	delete(environ, "SYLLECTA_API_KEY")
	_, errText, code := program.Run(t, environ, "bench", "claim")
	assert.Equal(t, "exit code without a key", code, cli.ExitNotAuthorised)
	assert.Contains(t, "stderr without a key", errText, "--api-key-file")
}

func TestBenchScenariosComplete(t *testing.T) {
	t.Parallel()
	offers, directive := program.Complete(t, nil, "bench", "")
	if !slices.Equal(offers, bench.Scenarios) {
		t.Errorf("offers = %q, want %q", offers, bench.Scenarios)
	}
	assert.Equal(t, "directive", directive, clitest.NoFiles)
}

// TestShowLoad follows a load for a quarter of a minute.
func TestShowLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		began := time.Now()
		finish := showLoad((&cli.Terminal{Err: &out}), "measuring", 20*time.Second, func() (answered, failed int64) {
			return time.Since(began).Milliseconds() * 2, 1
		})
		time.Sleep(12 * time.Second)
		finish()
		want := "measuring, 5s of 20s: 10000 requests, 2000/s now, 1 error\n" +
			"measuring, 10s of 20s: 20000 requests, 2000/s now, 1 error\n"
		if got := out.String(); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

// TestLoadText checks the progress line of a phase whose length is unknown.
func TestLoadText(t *testing.T) {
	t.Parallel()
	if got, want := loadText("preparing", time.Second, 0, 1, 0, 1), "preparing, 1s: 1 request, 1/s now, 0 errors"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
