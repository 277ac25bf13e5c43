package client

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestPace plays a history, and then lets 12 claims arrive one by one while the server responds to none. In a history, a digit is
// a write of so many milliseconds, r is a replay of 1 ms, b is a refusal as busy, and c is a crowd of 9 claims.
func TestPace(t *testing.T) {
	t.Parallel()
	const atOnce, batched = "[1 1 1 1 1 1 1 1 4]", "[1 11]"
	prompt := strings.Repeat("3", 16)
	for name, c := range map[string]struct{ history, want string }{
		"a new client":             {"", batched},
		"too few writes":           {prompt[:14], batched},
		"prompt writes":            {"345634563456345", atOnce},
		"a slow first response":    {"9" + prompt[:14], atOnce},
		"jitter":                   {prompt + "393", atOnce},
		"slow writes":              {prompt + "77", batched},
		"prompt again":             {prompt + "77" + prompt[:15], atOnce},
		"a farther leader, first":  {prompt + strings.Repeat("9", 100), batched},
		"a farther leader, later":  {prompt + strings.Repeat("9", 450), atOnce},
		"replays are not the norm": {"rrrr" + prompt + "rrrrr", atOnce},
		"busy":                     {prompt + "b", batched},
		"busy is not the norm":     {"b" + prompt, atOnce},
		"a crowd":                  {prompt + "c", batched},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var sizes []int
			shared := script(func(_ *http.Request, body []byte) (int, string) {
				n, response := forEach(body, granted)
				_, key, _ := bytes.Cut(body, []byte(`"key":"`))
				switch key[0] {
				case 'r':
					time.Sleep(time.Millisecond)
					return 200, `{"cached":true,"record":{"body":1}}`
				case 'b':
					time.Sleep(time.Millisecond)
					return 503, `{"title":"busy","code":"busy"}`
				}
				mu.Lock()
				sizes = append(sizes, n)
				mu.Unlock()
				time.Sleep(time.Duration(key[0]-'0') * time.Millisecond)
				return 200, response
			}).client(t).withoutRetries()
			arrive := func(claims int, key string) {
				var callers sync.WaitGroup
				for range claims {
					callers.Go(func() {
						if _, err := shared.Claim(t.Context(), "s", key); (err != nil) != (key == "b") {
							t.Errorf("%s: error for the key %s = %v, want an error for b and for no other key", name, key, err)
						}
					})
					synctest.Wait()
				}
				callers.Wait()
				synctest.Wait()
			}
			for _, event := range c.history {
				if event == 'c' {
					arrive(9, "3")
				} else {
					arrive(1, string(event))
				}
			}
			sizes = nil
			if arrive(12, "3"); fmt.Sprint(sizes) != c.want {
				t.Errorf("%s: got requests of %v claims, want %s", name, sizes, c.want)
			}
		})
	}
}

// TestRenewalPassesRequestsThatLeftAtOnce has a server that is slow with claims, of which some have left and some wait.
func TestRenewalPassesRequestsThatLeftAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		shared := script(func(_ *http.Request, body []byte) (int, string) {
			if bytes.Contains(body, []byte("slow")) && !bytes.Contains(body, []byte("token")) {
				time.Sleep(patience / 2)
			}
			_, response := forEach(body, granted)
			return 200, response
		}).client(t)
		var lock *Lock
		for range promptWrites {
			got, err := shared.Claim(t.Context(), "s", "held")
			if lock = got.Lock; err != nil {
				t.Fatal(err)
			}
		}
		var callers sync.WaitGroup
		for range fewOperations + 2 {
			callers.Go(func() { shared.Claim(t.Context(), "s", "slow") })
			synctest.Wait()
		}
		began := time.Now()
		if err := lock.Renew(t.Context()); err != nil || time.Since(began) != 0 {
			t.Errorf("Renew = %v after %s, want nil at once", err, time.Since(began))
		}
		callers.Wait()
	})
}
