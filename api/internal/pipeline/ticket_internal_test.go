package pipeline

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestTicketIsForOneRequest(t *testing.T) {
	t.Parallel()
	key := []byte("the target's key")
	use := ticketUse{
		node: "n1", method: "PUT", path: "/v1/record", query: "scope=s", bodyHash: sha256.Sum256([]byte("body")),
	}
	good := ticket{issuedMs: 1_800_000_000_000, nonce: 1 << 63, role: RoleTenant, tenant: 7, keyID: "key_1"}
	text := good.seal(key, use)
	if got, ok := openTicket(text, key, use); !ok || got != good {
		t.Fatalf("got %+v, %v", got, ok)
	}
	changes := map[string]func(*ticketUse){
		"node":   func(u *ticketUse) { u.node = "n2" },
		"method": func(u *ticketUse) { u.method = "DELETE" },
		"path":   func(u *ticketUse) { u.path = "/v1/records" },
		"query":  func(u *ticketUse) { u.query = "scope=t" },
		"body":   func(u *ticketUse) { u.bodyHash = sha256.Sum256([]byte("other")) },
		"key":    func(u *ticketUse) { u.headerKey = "other" },
		"sender": func(u *ticketUse) { u.forwardID = "0123" },
		"seam":   func(u *ticketUse) { u.method, u.path = "PUT/", "v1/record" },
	}
	for name, change := range changes {
		other := use
		change(&other)
		if _, ok := openTicket(text, key, other); ok {
			t.Errorf("accepted for another %s", name)
		}
	}
	if _, ok := openTicket(text, []byte("another key"), use); ok {
		t.Error("accepted under another key")
	}
	if _, ok := openTicket(good.seal(nil, use), nil, use); ok {
		t.Error("accepted without a key")
	}
}

func TestTicketCannotBeChanged(t *testing.T) {
	t.Parallel()
	key, use := []byte("key"), ticketUse{node: "n1"}
	text := ticket{issuedMs: 1_800_000_000_000, role: RoleTenant, tenant: 7, keyID: "key_1"}.seal(key, use)
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	for i := range len(raw) * 8 {
		changed := append([]byte(nil), raw...)
		changed[i/8] ^= 1 << (i % 8)
		if _, ok := openTicket(base64.RawURLEncoding.EncodeToString(changed), key, use); ok {
			t.Errorf("accepted with bit %d turned", i)
		}
	}
	for i := range raw {
		if _, ok := openTicket(base64.RawURLEncoding.EncodeToString(raw[:i]), key, use); ok {
			t.Errorf("accepted cut to %d bytes", i)
		}
	}
	for _, bad := range []string{"", "!", text + "A", text + "=", text + "\n", " " + text, strings.Repeat("A", 1000)} {
		if _, ok := openTicket(bad, key, use); ok {
			t.Errorf("accepted %q", bad)
		}
	}
}

func TestSplitTicket(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ raw, rest, ticket string }{
		{"", "", ""},
		{"ticket=abc", "", "abc"},
		{"scope=s&ticket=abc&key=k", "scope=s&key=k", "abc"},
		{"scope=a'b&key=%27+%20~", "scope=a%27b&key=%27++~", ""},
		{"%74icket=abc&x", "x=", "abc"},
	} {
		rest, ticket, p := splitTicket(tt.raw)
		if assert.Equal(t, tt.raw+": problem", p, nil) {
			assert.Equal(t, tt.raw+": rest", rest, tt.rest)
			assert.Equal(t, tt.raw+": ticket", ticket, tt.ticket)
		}
		if again, _, _ := splitTicket(rest); again != rest {
			t.Errorf("%q: %q is not stable: %q", tt.raw, rest, again)
		}
	}
	if _, _, p := splitTicket("ticket=a&ticket=b"); p == nil {
		t.Error("two tickets are accepted")
	}
}

func TestTicketLife(t *testing.T) {
	t.Parallel()
	issued := time.UnixMilli(1_800_000_000_000)
	for offset, want := range map[time.Duration]bool{
		0:                                  true,
		ticketLife:                         true,
		ticketLife + time.Millisecond:      false,
		-ticketLife:                        true,
		-(ticketLife + time.Millisecond):   false,
		time.Hour:                          false,
		-time.Hour:                         false,
		ticketLife - 500*time.Millisecond:  true,
		-ticketLife + 500*time.Millisecond: true,
	} {
		used := newUsedTickets()
		used.began = used.began.Add(-time.Hour)
		if p := used.use(ticket{issuedMs: issued.UnixMilli()}, issued.Add(offset)); (p == nil) != want {
			t.Errorf("%s after it was issued: %+v", offset, p)
		}
	}
}

// TestUsedTickets: none is accepted twice, and none is remembered for ever.
func TestUsedTickets(t *testing.T) {
	t.Parallel()
	used := newUsedTickets()
	used.began = used.began.Add(-time.Hour)
	now := time.UnixMilli(1_800_000_000_000)
	var made []ticket
	for i := range 200 {
		now = now.Add(700 * time.Millisecond)
		for _, offset := range []time.Duration{-ticketLife, 0, ticketLife} {
			next := ticket{issuedMs: now.Add(offset).UnixMilli(), nonce: uint64(i)}
			if p := used.use(next, now); p != nil {
				t.Fatalf("%+v", p)
			}
			made = append(made, next)
		}
		for _, earlier := range made {
			if used.use(earlier, now) == nil {
				t.Fatalf("accepted again: issued %s ago", now.Sub(time.UnixMilli(earlier.issuedMs)))
			}
		}
	}
	if used.use(ticket{issuedMs: now.Add(time.Hour).UnixMilli()}, now.Add(time.Hour)); used.count != 1 || len(used.nonces) != 1 {
		t.Errorf("%d tickets in %d periods are remembered", used.count, len(used.nonces))
	}
}
