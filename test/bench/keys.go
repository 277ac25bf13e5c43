package main

import (
	"crypto/rand"
	"strconv"
	"strings"
)

// keyBytes is the length of every key: that of a UUID and a few letters.
const keyBytes = 40

// runNameBytes is the length of a run's random name. All keys of the run begin with it, so that runs share no keys.
const runNameBytes = 10

// claimValue is the value that a lock holder writes under its key, in those compared systems that store a value. It is as
// long as a random token.
const claimValue = "0123456789abcdef0123456789abcdef"

// claimTTLSeconds is the TTL of a key, in those compared systems that support expiry. It is Syllecta's default.
const claimTTLSeconds = 24 * 60 * 60

// jobLeaseMs is the lease of the lock that a job holds until it saves its result. It is Syllecta's default.
const jobLeaseMs = 60_000

// keys generates the new keys of one worker. As in `syllecta bench`, a key consists of the run's name and a number. With n
// workers, each worker uses every nth number and starts at its own index, so no two workers generate the same key.
type keys struct {
	text []byte
	next uint64
	step uint64
}

func newRunName() string { return strings.ToLower(rand.Text()[:runNameBytes]) }

// newKeys returns the keys of one worker, where 0 <= worker < workers.
func newKeys(run string, worker, workers int) *keys {
	return &keys{
		text: append([]byte(run), strings.Repeat("0", keyBytes-len(run))...),
		next: uint64(worker), step: uint64(workers),
	}
}

func (k *keys) take() string {
	var digits [20]byte
	number := strconv.AppendUint(digits[:0], k.next, 10)
	copy(k.text[keyBytes-len(number):], number)
	k.next += k.step
	return string(k.text)
}
