package bench

import (
	"bytes"
	crand "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/syllecta/syllecta/fsm"
)

// callKind is a kind of request.
type callKind int

const (
	callClaim callKind = iota
	callPut
	callRelease
	callBatch
	callKinds // the number of kinds
)

func (c callKind) String() string { return [...]string{"claim", "put", "release", "batch"}[c] }

// line is the method and path of the request.
func (c callKind) line() string {
	return [...]string{"POST /v1/record", "PUT /v1/record", "POST /v1/record/release", "POST /v1/records"}[c]
}

// script chooses the requests of one connection.
type script interface {
	// next returns the next request. Its body is valid until the following call.
	next() (callKind, []byte)
	// answered receives the outcome of the request that the method `next` returned last. The parameter `answer` is the
	// response's body, or nil if the request failed.
	answered(o outcome, answer []byte)
}

// These constants define the scenario "mixed". Of every 100 claims, mixedNew are for new keys, mixedNewKept-mixedNew are for
// completed keys, and the rest are for locked keys. heldKeys is the number of locked keys.
const (
	mixedNew     = 70
	mixedNewKept = 95
	heldKeys     = 100
)

// script makes the script of one connection of the run.
func (w *workload) script(connection int) script {
	fresh := counter{next: uint64(connection), step: uint64(w.options.Connections)}
	rng := rand.New(rand.NewPCG(uint64(connection), uint64(len(w.options.Scenario))))
	keys := w.options.Keys
	switch w.options.Scenario {
	case scenarioComplete:
		return &twoStep{
			first:    w.claimBody(freshKey, ""),
			then:     w.putBody(freshKey, tokenField),
			thenCall: callPut,
			number:   fresh.take,
		}
	case scenarioContend:
		// A repeated claim with the same owner gets the same lock, so each connection uses a fixed owner. If the response
		// that grants a lock is lost, the connection gets that lock again with a later claim, and can then release it.
		owner := fmt.Sprintf(`,"owner":"%s-%d"`, w.space.run, connection)
		return &twoStep{
			first:    w.claimBody(hotKey, owner),
			then:     w.releaseBody(hotKey),
			thenCall: callRelease,
			number:   func() uint64 { return rng.Uint64N(uint64(keys)) },
		}
	case scenarioReplay:
		return &mixture{rng: rng, kept: w.claimBody(keptKey, ""), keptKeys: keys, upToKept: 100}
	case scenarioMixed:
		return &mixture{
			rng: rng, fresh: w.claimBody(freshKey, ""), numbers: fresh, upToFresh: mixedNew,
			kept: w.claimBody(keptKey, ""), keptKeys: keys, upToKept: mixedNewKept, held: w.claimBody(heldKey, ""),
		}
	case scenarioBatch:
		return &batches{body: w.batchBody(), numbers: fresh}
	default:
		return &mixture{rng: rng, fresh: w.claimBody(freshKey, ""), numbers: fresh, upToFresh: 100}
	}
}

// counter numbers the new keys of one connection. Each connection starts at its own index and steps by the number of
// connections, so no two use the same number.
type counter struct{ next, step uint64 }

func (c *counter) take() uint64 {
	n := c.next
	c.next += c.step
	return n
}

// mixture claims a random mix of keys. For each claim it draws a number from 0 to 99. A number below upToFresh selects a new
// key. Any other number below upToKept selects a completed key. The remaining numbers select a locked key.
type mixture struct {
	rng       *rand.Rand
	fresh     *requestBody
	numbers   counter
	kept      *requestBody
	keptKeys  int
	held      *requestBody
	upToFresh int
	upToKept  int
}

func (m *mixture) next() (callKind, []byte) {
	var b *requestBody
	var number uint64
	switch n := m.rng.IntN(100); {
	case n < m.upToFresh:
		b = m.fresh
		number = m.numbers.take()
	case n < m.upToKept:
		b = m.kept
		number = m.rng.Uint64N(uint64(m.keptKeys))
	default:
		b = m.held
		number = m.rng.Uint64N(heldKeys)
	}
	b.setKey(0, number)
	return callClaim, b.text
}

func (m *mixture) answered(outcome, []byte) {}

// twoStep claims a key. If the lock is granted, its next request completes or releases that key.
type twoStep struct {
	first, then *requestBody
	thenCall    callKind
	number      func() uint64
	current     uint64
	granted     bool
}

func (s *twoStep) next() (callKind, []byte) {
	if s.granted {
		s.then.setKey(0, s.current)
		return s.thenCall, s.then.text
	}
	s.current = s.number()
	s.first.setKey(0, s.current)
	return callClaim, s.first.text
}

var tokenName = []byte(`"token":"`)

func (s *twoStep) answered(o outcome, answer []byte) {
	s.granted = false
	if o != outcomeLocked {
		return
	}
	_, token, found := bytes.Cut(answer, tokenName)
	if found && len(token) >= tokenBytes {
		s.then.setToken(token[:tokenBytes])
		s.granted = true
	}
}

// batches claims many new keys at a time.
type batches struct {
	body    *requestBody
	numbers counter
}

func (b *batches) next() (callKind, []byte) {
	for i := range b.body.keys {
		b.body.setKey(i, b.numbers.take())
	}
	return callBatch, b.body.text
}

func (b *batches) answered(outcome, []byte) {}

// heldFields returns the extra JSON fields of a claim whose lock must outlive the run.
func (o *Options) heldFields() string {
	return fmt.Sprintf(`,"lockMs":%d`, min(o.TTLSeconds*1000, fsm.MaxLeaseMs))
}

const (
	// runNameBytes is the length of a run's random name. All its keys begin with the name, so that runs share no key.
	runNameBytes = 10
	// minKeyDigits is enough for 10^13 keys of each kind.
	minKeyDigits = 13
	minKeyBytes  = runNameBytes + 1 + minKeyDigits

	tokenBytes = 32 // the length of a lock's token in JSON
)

// The kinds of keys. In a key, the letter of its kind follows the name of the run.
const (
	freshKey  = 'n'
	keptKey   = 'k' // completed before the measurement
	heldKey   = 'h' // locked before the measurement
	hotKey    = 'c'
	zeroToken = "00000000000000000000000000000000"
)

// keySpace makes the keys of a run. All have the same length, and contain the key's kind and number.
type keySpace struct {
	run   string
	bytes int
}

func newKeySpace(keyBytes int) keySpace {
	return keySpace{run: strings.ToLower(crand.Text()[:runNameBytes]), bytes: keyBytes}
}

// zero returns key number 0 of the given kind.
func (s keySpace) zero(kind rune) string {
	prefix := s.run + string(kind)
	return prefix + strings.Repeat("0", s.bytes-len(prefix))
}

// requestBody is the JSON of a request, encoded once. Each request only overwrites the key numbers and the token.
type requestBody struct {
	text   []byte
	keys   []int // the offset in text of each key's digits
	digits int   // the number of digits in a key
	token  int   // the offset in text of the token
}

// newBody returns a body that uses `text` as its template. It finds the parts of the template that requests overwrite: each
// occurrence of key number 0 of the given kind, and zeroToken if the text contains it.
func newBody(space keySpace, kind rune, text string) *requestBody {
	b := &requestBody{
		text:   []byte(text),
		digits: space.bytes - runNameBytes - 1,
		token:  strings.Index(text, `"`+zeroToken+`"`) + 1,
	}
	name := []byte(`"` + space.zero(kind) + `"`)
	for from := 0; ; {
		at := bytes.Index(b.text[from:], name)
		if at < 0 {
			return b
		}
		b.keys = append(b.keys, from+at+1+runNameBytes+1) // Skip the quote, the run's name and the letter of the kind.
		from += at + len(name)
	}
}

// setKey writes a number into key i.
func (b *requestBody) setKey(i int, number uint64) {
	at := b.keys[i]
	for d := at + b.digits - 1; d >= at; d-- {
		b.text[d] = byte('0' + number%10)
		number /= 10
	}
}

func (b *requestBody) setToken(token []byte) { copy(b.text[b.token:b.token+tokenBytes], token) }

// workload is shared by all connections of a run.
type workload struct {
	options Options
	space   keySpace
	scope   string // as JSON
	result  string // as JSON
}

func newWorkload(o Options) (*workload, error) {
	scope, err := json.Marshal(o.Scope)
	if err != nil {
		return nil, fmt.Errorf("encoding the scope as JSON: %w", err)
	}
	return &workload{
		options: o, space: newKeySpace(o.KeyBytes), scope: string(scope),
		result: `"` + strings.Repeat("x", o.BodyBytes-minBodyBytes) + `"`,
	}, nil
}

// claim returns the JSON of a claim for a key of that kind. extra holds more fields, with a comma before each.
func (w *workload) claim(kind rune, extra string) string {
	return fmt.Sprintf(`{"scope":%s,"key":"%s","ttlSeconds":%d%s}`,
		w.scope, w.space.zero(kind), w.options.TTLSeconds, extra)
}

func (w *workload) claimBody(kind rune, extra string) *requestBody {
	return newBody(w.space, kind, w.claim(kind, extra))
}

// putBody returns the body of a request that completes a key. The parameter `extra` holds more fields, with a comma before
// each.
func (w *workload) putBody(kind rune, extra string) *requestBody {
	return newBody(w.space, kind, fmt.Sprintf(`{"scope":%s,"key":"%s","ttlSeconds":%d%s,"body":%s}`,
		w.scope, w.space.zero(kind), w.options.TTLSeconds, extra, w.result))
}

const tokenField = `,"token":"` + zeroToken + `"`

func (w *workload) releaseBody(kind rune) *requestBody {
	return newBody(w.space, kind, fmt.Sprintf(`{"scope":%s,"key":"%s"%s}`, w.scope, w.space.zero(kind), tokenField))
}

func (w *workload) batchBody() *requestBody {
	claims := strings.Repeat(","+w.claim(freshKey, ""), w.options.BatchSize)[1:]
	return newBody(w.space, freshKey, `{"records":[`+claims+`]}`)
}
