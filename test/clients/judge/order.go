package judge

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

const (
	shortLease = 2 * time.Second
	// longLease outlasts the 10 seconds for which clients repeat a save in the foreground, and a fault of that length.
	longLease = 20 * time.Second
	scope     = "orders"
)

// order is what a customer wants to pay once. All calls for it have its key.
type order struct {
	key        string
	atMostOnce bool          // otherwise it has reconcile, unless it is repeatable
	repeatable bool          // it has plain once
	safeErrors bool          // the worker names the decline as safe, and has an error of its own for a 5xx
	byCard     bool          // reconcile finds only the charges of its own card
	anyCard    bool          // reconcile may settle the doubt of another card
	long       bool          // its first work lasts three leases
	lease      time.Duration // for once; a middleware has that of its process
	shape      shape
}

// attempt is how one call for an order goes.
type attempt struct {
	card    string        // the fingerprint
	block   time.Duration // the work blocks its thread for so long
	cancel  time.Duration // the caller leaves after so long
	giveUp  time.Duration // the work waits only so long for the bank
	delay   time.Duration // the bank charges after so long
	decline bool
	page    bool   // the bank's gateway responds with an HTML 504 before the charge
	atBank  func() // runs before the bank responds
	// failStatus is how a handler responds to an error of the bank: 504 by default, or uncaught.
	failStatus int
}

// job is a call as a worker gets it.
type job struct {
	Call        string `json:"call"`
	Key         string `json:"key"`
	Bank        string `json:"bank"`
	Fingerprint string `json:"fingerprint"`
	AtMostOnce  bool   `json:"atMostOnce"`
	Repeatable  bool   `json:"repeatable"`
	SafeErrors  bool   `json:"safeErrors"`
	AnyCard     bool   `json:"anyCard"`
	LeaseMs     int64  `json:"leaseMs"`
	BlockMs     int64  `json:"blockMs"`
	CancelMs    int64  `json:"cancelMs"`
	GiveUpMs    int64  `json:"giveUpMs"`
	FailStatus  int    `json:"failStatus"`
}

// shape is a kind of response of a handler.
type shape string

const (
	plain    shape = ""
	binary   shape = "a binary body"
	zeros    shape = "a body of zeros" // valid UTF-8, which JSON makes six times as long
	latin1   shape = "a header in Latin-1"
	large    shape = "a body over the limit"
	broken   shape = "a response that breaks off"
	short    shape = "a response shorter than its length"
	stream   shape = "a stream that its caller leaves"
	crashing shape = "a 500 after the charge"
)

// script is the bank's response to a charge. It tells a handler how to respond.
type script struct {
	Receipt string            `json:"receipt"`
	Status  int               `json:"status"`
	Headers map[string]string `json:"headers"` // each character stands for a byte
	Parts   [][]byte          `json:"parts"`
	PauseMs int64             `json:"pauseMs"` // after each part
	Abort   bool              `json:"abort"`   // fail after the parts
	Whole   bool              `json:"whole"`   // the response is a result
}

// response returns the script for an order, and the response that it would be if nothing broke.
func (o order) response() (script, reply) {
	s := script{Status: http.StatusCreated, Headers: map[string]string{"Content-Type": "application/octet-stream", "X-Name": "cafe"}, Whole: true}
	body, name := []byte("the order "+o.key+" is paid"), "cafe"
	switch o.shape {
	case binary, large:
		body = make([]byte, map[shape]int{binary: 200_000, large: 300_000}[o.shape])
		_, _ = rand.NewChaCha8(sha256.Sum256([]byte(o.key))).Read(body) // never fails
	case zeros:
		body = make([]byte, 200_000)
	case latin1:
		s.Headers["X-Name"], name = "café", "caf\xe9"
	}
	s.Parts, s.Headers["Content-Length"] = [][]byte{body}, strconv.Itoa(len(body))
	switch o.shape {
	case broken:
		delete(s.Headers, "Content-Length")
		s.Parts, s.PauseMs, s.Abort, s.Whole = [][]byte{body[:9]}, 20, true, false
	case short:
		s.Parts, s.Whole = [][]byte{body[:9]}, false
	case stream:
		delete(s.Headers, "Content-Length")
		s.Headers["Content-Type"] = "text/event-stream"
		s.Parts, s.PauseMs, s.Whole = [][]byte{body[:3], body[3:6], body[6:9], body[9:]}, 250, false
	case crashing:
		s.Status, s.Whole = http.StatusInternalServerError, false
	}
	return s, reply{status: s.Status, name: strconv.Quote(name), body: digest(body)}
}

func digest(body []byte) string {
	return fmt.Sprintf("%d bytes (%.4x)", len(body), sha256.Sum256(body))
}
