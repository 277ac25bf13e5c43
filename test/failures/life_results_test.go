//go:build linux

package failures

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	largestResult = 1_000_000 // a batch with its save is just below the limit of a request
	// lotBytes and lotKeys limit the results that one request saves.
	lotBytes, lotKeys = 512 << 10, 256
)

// lifeResults is the model of the results in TestLife.
type lifeResults struct {
	// replaying is held for reading from the choice of a lot to its replay, so that no deletion comes between.
	replaying sync.RWMutex
	mu        sync.Mutex
	lots      []lot // acknowledged, and not deleted
	sent      []lot // of this round, acknowledged or not
}

// lot is results of one size that were saved together. Each body follows from its key.
type lot struct {
	scope string
	keys  []string
	size  int
	until time.Time // they are kept at least so long
}

// noise returns a JSON string of that size which does not compress.
func noise(name string, size int) []byte {
	raw := make([]byte, size*3/4+3)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(name))).Read(raw) // never fails
	text := base64.StdEncoding.AppendEncode([]byte{'"'}, raw)[:size]
	text[size-1] = '"'
	return text
}

// newLot has random keys, which cost compactions the most.
func newLot(random *rand.Rand, scope string, size int, until time.Time) lot {
	keyBytes := []int{36, 200}[random.IntN(2)]
	keys := make([]string, min(max(lotBytes/size, 1), lotKeys))
	for i := range keys {
		keys[i] = string(noise(fmt.Sprint(random.Uint64()), keyBytes+2)[1 : keyBytes+1])
	}
	return lot{scope, keys, size, until}
}

// batch returns the answers to operations that are safe to repeat.
func (l *life) batch(scope string, operations []harness.BatchOperation) (answers []harness.Answer) {
	l.ask(func(c *harness.Client) harness.Answer {
		c.Key = l.apiKeyOf(scope)
		answers = c.Batch(operations)
		return answers[max(0, slices.IndexFunc(answers, func(a harness.Answer) bool { return !a.Told() }))]
	})
	return answers
}

// save claims the keys and saves their results. It returns the bytes that were acknowledged. Only 507 may refuse the others.
func (l *life) save(all lot) (accepted int, err error) {
	saves, err := l.claim(all)
	if err != nil {
		return 0, err
	}
	return l.complete(all, saves)
}

// claim returns a save without a body for each lock that it gets.
func (l *life) claim(all lot) (saves []harness.BatchOperation, err error) {
	l.mu.Lock()
	l.sent = append(l.sent, all)
	l.mu.Unlock()
	ttl := max(1, int(time.Until(all.until).Seconds())+1)
	var claims []harness.BatchOperation
	for _, key := range all.keys {
		claims = append(claims, harness.BatchOperation{Claim: &harness.ClaimRequest{Scope: all.scope, Key: key, Owner: "life", TTLSeconds: ttl}})
	}
	for i, a := range l.batch(all.scope, claims) {
		if granted := harness.ClaimedOf(a); granted.Locked {
			saves = append(saves, harness.BatchOperation{Save: &harness.PutRequest{Scope: all.scope, Key: all.keys[i], Token: granted.Token, TTLSeconds: ttl}})
		} else if a.Status != http.StatusInsufficientStorage {
			return nil, fmt.Errorf("a claim gets %.300v", a)
		}
	}
	return saves, nil
}

func (l *life) complete(all lot, granted []harness.BatchOperation) (accepted int, err error) {
	if len(granted) == 0 {
		return 0, nil
	}
	var saves []harness.BatchOperation
	for _, op := range granted {
		save := *op.Save
		save.Body = noise(save.Key, all.size)
		saves = append(saves, harness.BatchOperation{Save: &save})
	}
	saved := all
	saved.keys = nil
	for i, a := range l.batch(all.scope, saves) {
		if key := saves[i].Save.Key; a.Outcome == harness.OK {
			saved.keys, accepted = append(saved.keys, key), accepted+len(key)+all.size
		} else if a.Status != http.StatusInsufficientStorage && time.Now().Before(all.until) { // a late save may find its lock expired
			return 0, fmt.Errorf("a save gets %.300v", a)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if accepted > 0 {
		l.lots = append(l.lots, saved)
	}
	return accepted, nil
}

// saveKeepsakes saves a few results that stay to the end, so that what is deleted lies between what is kept.
func (l *life) saveKeepsakes() error {
	sizes := []int{20, 100}
	if l.round == "start" {
		sizes = []int{largestResult, 20, 2000} // replayLargest takes the first lot
	}
	for _, size := range sizes {
		kept := newLot(l.random, "kept", size, time.Now().Add(20*time.Hour))
		if accepted, err := l.save(kept); err != nil {
			return err
		} else if accepted < size*len(kept.keys) {
			return errors.New("a cluster with half-empty disks refuses new results")
		}
	}
	l.sent = nil
	return nil
}

func (l *life) fillWithResults(deadline, until time.Time, sizes ...int) error {
	return l.fill(deadline, func(random *rand.Rand) (int, error) {
		return l.save(newLot(random, l.round, sizes[random.IntN(len(sizes))], until))
	})
}

func (l *life) expiryRound() error { return l.fillAndExpire(20, 2000, 30_000, 200_000, largestResult) }
func (l *life) smallRound() error  { return l.fillAndExpire(20) }

// fillAndExpire saves results that all expire at the same time. On a slow machine that time may come before the disks are full.
func (l *life) fillAndExpire(sizes ...int) error {
	until := time.Now().Add(*lifeTTL)
	if err := l.fillWithResults(until, until, sizes...); err != nil {
		return err
	}
	if err := l.trouble(); err != nil {
		return err
	}
	last := l.forgetRound()
	return l.waitUntil(time.Now().Add(*lifeTTL+testcluster.Patience), func() error {
		for _, expiring := range last[max(0, len(last)-lifeWriters):] {
			var found harness.View
			l.ask(func(c *harness.Client) harness.Answer {
				found = c.Get(expiring.scope, expiring.keys[0])
				return found.Answer
			})
			if found.State != "absent" {
				return fmt.Errorf("a result does not expire: %.300v", found.Answer)
			}
		}
		return nil
	})
}

// deletionRound has only large results, because each deletion is a request. Some locks are granted before the disks fill, and
// their results, which need half a disk, come afterwards.
func (l *life) deletionRound() error {
	until := time.Now().Add(20 * time.Hour)
	late, locks := make([]lot, min(*lifeDisk/2, 2000)), map[string][]harness.BatchOperation{}
	for i := range late {
		var err error
		late[i] = newLot(l.random, l.round, largestResult, until)
		if locks[late[i].keys[0]], err = l.claim(late[i]); err != nil {
			return err
		}
	}
	if err := l.fillWithResults(time.Time{}, until, 30_000, 200_000, largestResult); err != nil {
		return err
	}
	err := l.eachLot(late, lifeWriters, func(held lot) error {
		_, err := l.complete(held, locks[held.keys[0]])
		return err
	})
	if l.report("after the results of held locks"); err != nil {
		return err
	}
	if err := l.trouble(); err != nil {
		return err
	}
	l.forgetRound()
	return l.eachLot(l.sent, 4*lifeWriters, func(doomed lot) error {
		for _, key := range doomed.keys {
			if a := l.ask(func(c *harness.Client) harness.Answer { return c.Delete(doomed.scope, key).Answer }); a.Outcome != harness.OK {
				return fmt.Errorf("a deletion gets %v", a)
			}
		}
		return nil
	})
}

// forgetRound takes the round's results out of the model, and returns them.
func (l *life) forgetRound() (forgotten []lot) {
	l.replaying.Lock()
	defer l.replaying.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lots = slices.DeleteFunc(l.lots, func(saved lot) bool {
		if saved.scope == l.round {
			forgotten = append(forgotten, saved)
		}
		return saved.scope == l.round
	})
	return forgotten
}

func (l *life) eachLot(lots []lot, workers int, do func(lot) error) error {
	var next atomic.Int64
	return l.together(workers, func(*rand.Rand) error {
		for i := next.Add(1); i <= int64(len(lots)) && l.ctx.Err() == nil; i = next.Add(1) {
			if err := do(lots[i-1]); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *life) acknowledged() []lot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lots)
}

// claimOf is a retry. If the result has just expired, the lock that it gets soon expires, too.
func (saved lot) claimOf(key string) *harness.ClaimRequest {
	return &harness.ClaimRequest{Scope: saved.scope, Key: key, TTLSeconds: 1, LockMs: new(int64(1000))}
}

// askReplays sends a batch of claims. It repeats the batch while one of them gets 503 busy, as ask does for a whole request.
func (l *life) askReplays(scope, path string, request any) harness.Answer {
	return l.ask(func(c *harness.Client) harness.Answer {
		c.Key = l.apiKeyOf(scope)
		a := c.Call(http.MethodPost, path, harness.Encode(request))
		if bytes.Contains(a.Body, []byte(`"code":"busy"`)) {
			a.Status = http.StatusServiceUnavailable
		}
		return a
	})
}

// replay wants each result of the lot, unless it may have expired.
func (l *life) replay(saved lot) error {
	if time.Now().After(saved.until) {
		return nil
	}
	var claims []harness.BatchOperation
	for _, key := range saved.keys {
		claims = append(claims, harness.BatchOperation{Claim: saved.claimOf(key)})
	}
	a := l.askReplays(saved.scope, "/v1/batch", map[string]any{"operations": claims})
	// Decoding gigabytes of JSON would take longer than all else, so the bodies are looked for in the response, in their order.
	rest := a.Body
	for _, key := range saved.keys {
		var found bool
		if _, rest, found = bytes.Cut(rest, append([]byte(`"body":`), noise(key, saved.size)...)); !found && time.Now().Before(saved.until) {
			return fmt.Errorf("the replay of %d results of %d bytes in the scope %s lacks %q: %.300v", len(claims), saved.size, saved.scope, key, a)
		}
	}
	return nil
}

func (l *life) replayAll() error { return l.eachLot(l.acknowledged(), lifeWriters, l.replay) }

// replayThroughout replays random results until the life ends.
func (l *life) replayThroughout(random *rand.Rand) error {
	for ; l.ctx.Err() == nil; time.Sleep(4 * testcluster.PollInterval) {
		l.replaying.RLock()
		l.mu.Lock()
		saved := l.lots[random.IntN(len(l.lots))]
		l.mu.Unlock()
		saved.keys = saved.keys[random.IntN(len(saved.keys)):][:1]
		err := l.replay(saved)
		l.replaying.RUnlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// replayLargest sends small requests that each ask for the largest result 255 times, and half of them for a new key, too.
func (l *life) replayLargest() error {
	largest := l.acknowledged()[0]
	body := noise(largest.keys[0], largest.size)
	return l.together(12, func(random *rand.Rand) error {
		claims := slices.Repeat([]*harness.ClaimRequest{largest.claimOf(largest.keys[0])}, lotKeys)
		if random.IntN(2) == 0 {
			claims[lotKeys-1] = largest.claimOf(fmt.Sprint(random.Uint64()))
		}
		path, request := "/v1/records", map[string]any{"records": claims}
		if random.IntN(2) == 0 {
			var operations []harness.BatchOperation
			for _, claim := range claims {
				operations = append(operations, harness.BatchOperation{Claim: claim})
			}
			path, request = "/v1/batch", map[string]any{"operations": operations}
		}
		a := l.askReplays(largest.scope, path, request)
		var response struct {
			Results []struct {
				Record harness.Record
				Code   string
			}
		}
		if err := json.Unmarshal(a.Body, &response); err != nil || len(response.Results) != lotKeys {
			return fmt.Errorf("%s with replays of the largest result gets %.300v", path, a)
		}
		for i, got := range response.Results[:lotKeys-1] {
			if !bytes.Equal(got.Record.Body, body) && (i == 0 || got.Code != "body_too_large") {
				return fmt.Errorf("replay %d of the largest result by %s has %d bytes and the code %q", i, path, len(got.Record.Body), got.Code)
			}
		}
		return nil
	})
}
