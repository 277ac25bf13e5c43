package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/idempotency"
	"github.com/syllecta/syllecta/internal/assert"
)

// goPrograms are the worker, the server and the payer in Go. The test binary becomes one of them if its argument says so.
var goPrograms = map[string]func(*syllecta.Client){
	"worker": goWorker, "server": goServer, "payer": goPayer, "asynq": goAsynq, "asynq-charge": goAsynqCharge,
	"caller": goCaller,
}

func goWorker(c *syllecta.Client) {
	for lines := json.NewDecoder(os.Stdin); ; {
		var call onceCall
		if lines.Decode(&call) != nil {
			return
		}
		go func() { call.once(c).print() }()
	}
}

func (e onceEvent) print() { json.NewEncoder(os.Stdout).Encode(e) }

func (call onceCall) once(c *syllecta.Client) onceEvent {
	options := []syllecta.ClaimOption{
		syllecta.Lease(time.Duration(call.LeaseMs) * time.Millisecond), syllecta.Wait(time.Duration(call.WaitMs) * time.Millisecond),
		syllecta.Fingerprint(call.Fingerprint),
	}
	if call.AtMostOnce {
		options = append(options, syllecta.AtMostOnce())
	}
	if call.Reconcile {
		options = append(options, syllecta.Reconcile(call.reconcile))
	}
	value, err := syllecta.Once(context.Background(), c, call.Scope, call.Key, call.work, options...)
	if err == nil {
		if _, unkept := value.(chan int); unkept {
			value = nil
		}
		return onceEvent{Event: "returned", Key: call.Key, Value: value}
	}
	for name, known := range map[string]error{
		"lock_lost": syllecta.ErrLockLost, "outcome_unknown": syllecta.ErrOutcomeUnknown,
		"in_progress": syllecta.ErrInProgress, "fingerprint_mismatch": syllecta.ErrFingerprintMismatch,
		"value_not_kept": syllecta.ErrValueNotKept,
	} {
		if errors.Is(err, known) {
			log.Print(err)
			return onceEvent{Event: "failed", Key: call.Key, Error: name}
		}
	}
	return onceEvent{Event: "failed", Key: call.Key, Error: err.Error()}
}

func (call onceCall) work(ctx context.Context, l *syllecta.Lock) (any, error) {
	onceEvent{Event: "ran", Key: call.Key, Fence: l.Fence()}.print()
	switch call.Work {
	case "fail":
		return nil, errors.New("declined")
	case "final":
		return nil, syllecta.Final(errors.New("declined"))
	case "outlive":
		<-ctx.Done()
	case "unkept":
		return make(chan int), nil
	case "sleep":
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(time.Duration(call.SleepMs) * time.Millisecond):
		}
	case "charge":
		receipt, _, err := call.askBank(ctx, http.MethodPost)
		return receipt, err
	}
	return call.Value, nil
}

func (call onceCall) reconcile(ctx context.Context, _ *syllecta.Lock) (any, bool, error) {
	onceEvent{Event: "reconciled", Key: call.Key}.print()
	receipt, status, err := call.askBank(ctx, http.MethodGet)
	if status == http.StatusNotFound {
		return nil, false, nil
	}
	return receipt, true, err
}

func (call onceCall) askBank(ctx context.Context, method string) (receipt any, status int, err error) {
	resp, err := http.DefaultClient.Do(assert.MustGet(http.NewRequestWithContext(ctx, method, call.Bank+"/charge?key="+url.QueryEscape(call.Key), nil)))
	if err != nil {
		return nil, 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, resp.StatusCode, fmt.Errorf("the bank responded with %s", resp.Status)
	}
	err = json.NewDecoder(resp.Body).Decode(&receipt)
	return receipt, resp.StatusCode, err
}

func goServer(c *syllecta.Client) {
	mux := http.NewServeMux()
	for path, config := range map[string]idempotency.Config{
		"/plain":    {},
		"/required": {Required: true},
		"/wait":     {Wait: time.Minute},
		"/keep":     {KeepServerErrors: true},
		"/open":     {FailOpen: true},
		"/again":    {Lease: 2 * time.Second, AtLeastOnce: true},
		"/most":     {Lease: 2 * time.Second},
		"/named":    {ReleaseStatuses: []int{408, 502}},
		"/put":      {Methods: []string{"PUT", "DELETE"}},
	} {
		config.Scope, config.DocsURL = httpScope, docsURL
		config.Principal = func(r *http.Request) string { return r.Header.Get("X-User") }
		handler := assert.MustGet(idempotency.New(c, config))(http.HandlerFunc(followScript))
		mux.Handle(path, handler)
		mux.Handle(path+"/", handler)
	}
	fmt.Println(httptest.NewServer(mux).URL)
	io.Copy(io.Discard, os.Stdin)
}

func followScript(w http.ResponseWriter, r *http.Request) {
	resp, err := http.Post(r.Header.Get("X-Script"), "application/octet-stream", r.Body)
	if err != nil {
		panic(err)
	}
	defer resp.Body.Close()
	var s script
	if json.NewDecoder(resp.Body).Decode(&s) != nil || s.Throw {
		panic(http.ErrAbortHandler)
	}
	for _, h := range s.Headers {
		w.Header().Add(h[0], latin1(h[1]))
	}
	w.WriteHeader(s.Status)
	w.Write(s.Body)
	if s.Stream {
		w.(http.Flusher).Flush()
	}
}
