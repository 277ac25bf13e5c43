// Workers is the program through which the checker in package judge drives the Go client. The section "Workers" of ../doc.go
// describes the program.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

type job struct {
	Call, Key, Bank, Fingerprint                string
	AtMostOnce, Repeatable, SafeErrors, AnyCard bool
	WithKeys, Books                             bool
	LeaseMs, BlockMs, CancelMs, GiveUpMs        int64
	WaitMs                                      int64
	FailStatus                                  int
}

type script struct {
	Receipt, Error string
	Status         int
	Headers        map[string]string
	Parts          [][]byte
	PauseMs        int64
	Abort, Whole   bool
}

var errDeclined = errors.New("declined")

func main() {
	client, err := syllecta.New(syllecta.WithTimeout(variable("JUDGE_TIMEOUT_MS")))
	if err != nil {
		log.Fatal(err)
	}
	url := ""
	if os.Args[1] == "serve" {
		url = serve(client, os.Args[2])
	}
	say("ready", job{}, 0, url)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var j job
		if err := json.Unmarshal(lines.Bytes(), &j); err != nil {
			log.Fatal(err)
		}
		switch {
		case j.Books:
			go book(j)
		case os.Args[1] == "command":
			go runCommand(os.Args[2], j)
		default:
			go pay(client, j)
		}
	}
}

// book ignores a failed lookup, because the periodic job repeats it.
func book(j job) {
	found, err := askBank(context.Background(), http.MethodGet, j)
	if err == nil && found.Receipt != "" {
		say("booked", j, 0, found.Receipt)
	}
}

func pay(client *syllecta.Client, j job) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if j.CancelMs > 0 {
		time.AfterFunc(ms(j.CancelMs), cancel)
	}
	way := once
	if j.WithKeys {
		way = payWithKeys
	}
	if receipt, err := way(ctx, client, j); err != nil {
		say("failed", j, 0, describe(err))
	} else {
		say("returned", j, 0, receipt)
	}
}

// describe gives an error the code that it has in the other languages.
func describe(err error) string {
	switch {
	case errors.Is(err, syllecta.ErrFingerprintMismatch):
		return "fingerprint_mismatch"
	case errors.Is(err, syllecta.ErrOutcomeUnknown):
		return "outcome_unknown"
	default:
		return err.Error()
	}
}

// payWithKeys finishes the order's open attempt, and then sends the job's own. The customer repeats a call that another one has beaten.
func payWithKeys(ctx context.Context, client *syllecta.Client, j job) (string, error) {
	send := func(attempt string) (string, error) {
		sent := j
		sent.Fingerprint = attempt
		sent.Bank += "/" + attempt
		return once(ctx, client, sent)
	}
	found, err := client.Record(ctx, types.RecordQuery{Scope: "orders", Key: j.Key})
	if err != nil {
		return "", err
	}
	if found.Record != nil {
		return send(found.Record.Fingerprint)
	}
	if found.State != "absent" {
		if receipt, err := send(found.Fingerprint); !errors.Is(err, errDeclined) {
			return receipt, err
		}
	}
	return send(j.Fingerprint)
}

func once(ctx context.Context, client *syllecta.Client, j job) (string, error) {
	protection := syllecta.AtMostOnce()
	if !j.AtMostOnce {
		protection = syllecta.Reconcile(func(ctx context.Context, l *syllecta.Lock) (string, bool, error) {
			say("reconciling", j, l.Fence(), "")
			found, err := askBank(ctx, http.MethodGet, j)
			return found.Receipt, found.Receipt != "", err
		})
	}
	chosen := []syllecta.ClaimOption{syllecta.Lease(ms(j.LeaseMs)), syllecta.Wait(ms(j.WaitMs)), syllecta.Fingerprint(j.Fingerprint)}
	if j.SafeErrors {
		chosen = append(chosen, syllecta.SafeErrors(func(err error) bool { return errors.Is(err, errDeclined) }))
	}
	if j.AnyCard {
		chosen = append(chosen, syllecta.ReconcileOthers())
	}
	if j.WithKeys {
		chosen = append(chosen, syllecta.AmbiguousLease(time.Second))
	}
	if !j.Repeatable && !j.WithKeys {
		chosen = append(chosen, protection)
	}
	return syllecta.Once(ctx, client, "orders", j.Key, func(ctx context.Context, l *syllecta.Lock) (string, error) {
		s, err := charge(ctx, j, l.Fence())
		if err == nil {
			say("finished", j, l.Fence(), "")
		}
		return s.Receipt, err
	}, chosen...)
}

// charge imitates work that cannot be interrupted: it does not check the context before it calls the bank.
func charge(ctx context.Context, j job, fence uint64) (script, error) {
	say("began", j, fence, "")
	time.Sleep(ms(j.BlockMs))
	if j.CancelMs == 0 {
		ctx = context.WithoutCancel(ctx)
	}
	s, err := askBank(ctx, http.MethodPost, j)
	if s.Error != "" {
		return s, errors.New(s.Error)
	}
	return s, err
}

func askBank(ctx context.Context, method string, j job) (s script, err error) {
	ctx, cancel := context.WithTimeout(ctx, ms(j.GiveUpMs))
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, j.Bank, nil)
	if err != nil {
		return s, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusPaymentRequired {
		return s, errDeclined
	}
	if j.SafeErrors && resp.StatusCode != http.StatusOK {
		return s, errors.New("the bank has failed")
	}
	err = json.NewDecoder(resp.Body).Decode(&s)
	return s, err
}

func say(event string, j job, fence uint64, value string) {
	at := float64(time.Now().UnixMicro()) / 1000
	line, _ := json.Marshal(map[string]any{"event": event, "call": j.Call, "at": at, "fence": fence, "value": value}) // never fails
	fmt.Println(string(line))
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func variable(name string) time.Duration {
	n, err := strconv.ParseInt(os.Getenv(name), 10, 64)
	if err != nil {
		log.Fatalf("%s: %v", name, err)
	}
	return ms(n)
}
