package releases

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// buildPayers builds the last release's workers of test/clients/judge with that release's clients. It returns their commands
// by language. The doc.go of that package describes what they read and print.
func buildPayers(t *testing.T) map[string][]string {
	source := last.source(t)
	installed, err := filepath.Abs("../clients")
	assert.Must(t, err)
	tsc := filepath.Join(installed, "js/node_modules/.bin/tsc")
	python := filepath.Join(installed, "python/.venv/bin/python")
	for _, tool := range []string{tsc, python} {
		if _, err := os.Stat(tool); err != nil {
			skip(t, "the clients' packages are not installed: run .ci/libraries test/clients/{python,js}")
		}
	}

	dir := t.TempDir()
	workers := filepath.Join(source, "test/clients/judge/workers")
	run(t, workers, "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", filepath.Join(dir, "worker"), ".")

	// The TypeScript worker finds the client in app/node_modules, and the compiler finds Node's types one directory above.
	app := filepath.Join(dir, "app")
	client := filepath.Join(app, "node_modules/syllecta")
	assert.Must(t, os.MkdirAll(client, 0o700))
	assert.Must(t, os.Symlink(filepath.Join(installed, "js/node_modules"), filepath.Join(dir, "node_modules")))
	run(t, filepath.Join(source, "api/client/js"), "cp", "-R", "src", "package.json", "tsconfig.json", client)
	run(t, workers, "cp", "worker.mts", app)
	run(t, client, tsc, "--noCheck", "--declaration", "false")

	return map[string][]string{
		"go":         {filepath.Join(dir, "worker"), "once"},
		"typescript": {"node", filepath.Join(app, "worker.mts"), "once"},
		"python":     {"env", "PYTHONPATH=" + filepath.Join(source, "api/client/python"), python, filepath.Join(workers, "worker.py"), "once"},
	}
}

// payer is a running worker.
type payer struct {
	*testcluster.Process
	jobs  *json.Encoder
	mu    sync.Mutex // guards jobs and calls
	calls map[string]chan callOutcome
}

// callOutcome is a line that a worker prints.
type callOutcome struct{ Event, Call, Value string }

func (o callOutcome) String() string { return o.Event + " " + o.Value }

func startPayer(t *testing.T, command []string, env ...string) *payer {
	t.Helper()
	stdin, jobs, err := os.Pipe()
	assert.Must(t, err)
	defer stdin.Close()
	events, stdout, err := os.Pipe()
	assert.Must(t, err)
	defer stdout.Close()
	logFile := filepath.Join(t.TempDir(), "log")
	stderr, err := os.Create(logFile)
	assert.Must(t, err)
	defer stderr.Close()

	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(env, "PATH="+os.Getenv("PATH"), "JUDGE_TIMEOUT_MS=15000")
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	p := &payer{jobs: json.NewEncoder(jobs), calls: map[string]chan callOutcome{}}
	p.Process, err = testcluster.StartProcess(cmd, "", func(start func() error) error {
		cmd.Stdin = stdin
		return start()
	})
	assert.Must(t, err)
	t.Cleanup(func() {
		p.Kill()
		jobs.Close()
		events.Close()
		if t.Failed() {
			t.Logf("the log of %v:\n%s", command, read(t, logFile))
		}
	})
	go p.read(events)
	return p
}

// read passes each outcome to its call. When the worker exits, its open calls fail.
func (p *payer) read(events io.Reader) {
	for lines := bufio.NewScanner(events); lines.Scan(); {
		var line callOutcome
		if json.Unmarshal(lines.Bytes(), &line) == nil && (line.Event == "returned" || line.Event == "failed") {
			p.mu.Lock()
			p.calls[line.Call] <- line
			delete(p.calls, line.Call)
			p.mu.Unlock()
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, outcome := range p.calls {
		outcome <- callOutcome{Event: "exited"}
	}
	p.calls = nil
}

// pay starts a call of `once` with Reconcile, in which a declined card is a safe error.
func (p *payer) pay(v *bankVisit) <-chan callOutcome {
	outcome := make(chan callOutcome, 1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.calls == nil {
		outcome <- callOutcome{Event: "exited"}
		return outcome
	}
	p.calls[v.url] = outcome
	_ = p.jobs.Encode(object{ // it fails if the worker has exited, which the method read reports
		"call": v.url, "key": v.key, "bank": v.url, "fingerprint": v.card, "anyCard": v.findsOthers, "safeErrors": true,
		"leaseMs": 2_000, "waitMs": 10_000, "giveUpMs": 10 * testcluster.Patience.Milliseconds(),
		"atMostOnce": false, "repeatable": false, "withKeys": false, "books": false, "blockMs": 0, "cancelMs": 0,
	})
	return outcome
}

// bankMood is how the bank treats one call of `once`.
type bankMood int

const (
	accepts bankMood = iota
	declines
	failsLookups
	hangsBeforeCharge
	hangsAfterCharge
)

// bankVisit is what the bank knows of one call of `once`.
type bankVisit struct {
	key, card   string
	mood        bankMood
	findsOthers bool // its lookups also find the charges of other cards

	// The method expect sets these.
	url   string
	hangs chan struct{} // gets a value when a request for a charge begins to hang
}

// bank charges a card with every POST, and looks a charge up with GET. It has no idempotency keys.
type bank struct {
	url     string
	mu      sync.Mutex // guards visits and charges
	visits  map[string]*bankVisit
	charges map[string][]string // the cards, by key
}

func openBank(t *testing.T) *bank {
	b := &bank{visits: map[string]*bankVisit{}, charges: map[string][]string{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{visit}", b.charge)
	mux.HandleFunc("GET /{visit}", b.lookUp)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

// expect gives a call its own URL.
func (b *bank) expect(v bankVisit) *bankVisit {
	b.mu.Lock()
	defer b.mu.Unlock()
	name := strconv.Itoa(len(b.visits))
	v.url = b.url + "/" + name
	v.hangs = make(chan struct{}, 1)
	b.visits[name] = &v
	return &v
}

func (b *bank) visitOf(r *http.Request) *bankVisit {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.visits[r.PathValue("visit")]
}

func (b *bank) charged(key string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.charges[key])
}

func (b *bank) charge(w http.ResponseWriter, r *http.Request) {
	v := b.visitOf(r)
	if v.mood == declines {
		w.WriteHeader(http.StatusPaymentRequired)
		return
	}
	if v.mood != hangsBeforeCharge {
		b.mu.Lock()
		b.charges[v.key] = append(b.charges[v.key], v.card)
		b.mu.Unlock()
	}
	if v.mood == hangsBeforeCharge || v.mood == hangsAfterCharge {
		v.hangs <- struct{}{}
		<-r.Context().Done()
		return
	}
	writeReceipt(w, v.card)
}

func (b *bank) lookUp(w http.ResponseWriter, r *http.Request) {
	v := b.visitOf(r)
	if v.mood == failsLookups {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	for _, card := range b.charged(v.key) {
		if card == v.card || v.findsOthers {
			writeReceipt(w, card)
			return
		}
	}
	writeReceipt(w, "")
}

func writeReceipt(w io.Writer, card string) { fmt.Fprintf(w, `{"receipt":%q,"error":""}`, card) }
