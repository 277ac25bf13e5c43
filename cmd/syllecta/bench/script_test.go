package bench

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func testWorkload(t *testing.T, scenario string) *workload {
	t.Helper()
	l, err := newWorkload(Options{
		Scenario: scenario, Connections: 3, KeyBytes: 32, BodyBytes: 200, Keys: 10, BatchSize: 5, TTLSeconds: 60, Scope: `s"`,
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestMixedIsMixed draws many claims and counts the kinds of their keys.
func TestMixedIsMixed(t *testing.T) {
	t.Parallel()
	const draws = 10_000
	s := testWorkload(t, scenarioMixed).script(1)
	kinds := map[byte]int{}
	for range draws {
		call, text := s.next()
		var c claimed
		if err := json.Unmarshal(text, &c); err != nil {
			t.Fatalf("%s %s: %v", call, text, err)
		}
		assert.MustEqual(t, "call", call, callClaim)
		assert.MustEqual(t, "length of the key "+c.Key, len(c.Key), 32)
		assert.MustEqual(t, "scope", c.Scope, `s"`)
		kinds[c.Key[runNameBytes]]++
	}
	for kind, want := range map[byte]int{freshKey: 70, keptKey: 25, heldKey: 5} {
		if got := kinds[kind] * 100 / draws; got < want-2 || got > want+2 {
			t.Errorf("%d %% of the keys are of kind %c, want %d", got, kind, want)
		}
	}
}

// TestNewKeysAreNew has all connections of a run make keys, and another run.
func TestNewKeysAreNew(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for range 2 {
		l := testWorkload(t, scenarioBatch)
		for connection := range l.options.Connections {
			s := l.script(connection)
			for range 100 {
				call, text := s.next()
				var c claimed
				if err := json.Unmarshal(text, &c); err != nil {
					t.Fatalf("%s %s: %v", call, text, err)
				}
				assert.MustEqual(t, "call", call, callBatch)
				assert.MustEqual(t, "records", len(c.Records), 5)
				for _, r := range c.Records {
					seen[r.Key] = true
				}
			}
		}
	}
	if len(seen) != 2*3*100*5 {
		t.Errorf("got %d keys, want %d", len(seen), 2*3*100*5)
	}
}

// TestTwoStepsGoTogether walks a claim and what follows it.
func TestTwoStepsGoTogether(t *testing.T) {
	t.Parallel()
	token := strings.Repeat("0f", tokenBytes/2)
	s := testWorkload(t, scenarioComplete).script(0)
	var keys []string
	step := func(want callKind, o outcome, answer string) claimed {
		t.Helper()
		call, text := s.next()
		var c claimed
		if err := json.Unmarshal(text, &c); err != nil || call != want {
			t.Fatalf("got %s %s: %v, want a %s", call, text, err, want)
		}
		keys = append(keys, c.Key)
		s.answered(o, []byte(answer))
		return c
	}
	step(callClaim, outcomeLocked, `{"cached":false,"locked":true,"token":"`+token+`","fence":1}`)
	put := step(callPut, outcomeSaved, `{"ok":true}`)
	assert.Equal(t, "the PUT's token", put.Token, token)
	assert.Equal(t, "bytes of the PUT's body", len(put.Body), 200)
	assert.Equal(t, "the PUT's key", keys[1], keys[0])
	step(callClaim, outcomeFailed, "")                                          // an answer that was lost
	step(callClaim, outcomeLocked, `{"cached":false,"locked":true,"token":"0f`) // cut short
	step(callClaim, outcomeInProgress, `{"cached":false,"locked":false}`)
	step(callClaim, outcomeLocked, `{"cached":false,"locked":true,"token":"`+token+`"}`)
	step(callPut, outcomeFailed, "")
	step(callClaim, outcomeLocked, "{}")
	assert.NotEqual(t, "key after a successful PUT", keys[2], keys[0])
	assert.Equal(t, "the second PUT's key", keys[6], keys[5])
	assert.NotEqual(t, "key after a failed PUT", keys[7], keys[6])
}
