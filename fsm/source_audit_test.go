package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestSourcesInTheAuditLog: entries contain neither a source's encrypted secrets nor the query of its callback URL.
func TestSourcesInTheAuditLog(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	s := *j.m.Directory().SourceByID(1)
	s.CallbackURL = "https://example.com/hook?token=canary"
	s.Secrets = []SourceSecret{{PublicID: "sec_1", Sealed: []byte("canary"), Hint: "nary"}}
	s.SigningSecret = []byte("canary")
	s.Options = bytes.Repeat([]byte("x"), MaxSourceOptionsBytes)
	if r := j.apply(noon2026, Audited{ada, PutSource{Source: s, IfRevision: s.Revision}}); r.Outcome != OK {
		t.Fatalf("changing the source: %+v, want OK", r)
	}
	entries := entriesOf(j.m)
	text := fmt.Sprintf("%+v", entries[len(entries)-1])
	for _, want := range []string{"source.update", "https://example.com/hook?sha256:", "sec_1", "options"} {
		if !strings.Contains(text, want) {
			t.Errorf("the entry is %s, want it to contain %q", text, want)
		}
	}
	if strings.Contains(text, "canary") {
		t.Errorf("the entry is %s, want it without the canary", text)
	}
	mustRestore(t, written(t, j.m.Snapshot()))
}

// auditedChange changes the source with the id 1, and returns the fields of the audit entry, or nil if there is none.
func auditedChange(t *testing.T, j *journal, change func(*Source)) []AuditChange {
	t.Helper()
	known := len(entriesOf(j.m))
	s := *j.m.Directory().SourceByID(1)
	change(&s)
	r := j.apply(noon2026, Audited{ada, PutSource{Source: s, IfRevision: s.Revision}})
	assert.Equal(t, "outcome", r.Outcome, OK)
	if entries := entriesOf(j.m); len(entries) > known {
		return entries[known].Changes
	}
	return nil
}

func TestAuditLogKeepsOnlyTheOriginOfAURL(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel18)
	hash := func(rest string) string {
		return j.m.Directory().hashAuditURL(j.m.Directory().Tenant(1).PublicID, rest)
	}
	for _, c := range []struct{ url, want string }{
		{"https://chat.example/services/T1/canary", "https://chat.example/" + hash("/services/T1/canary")},
		{"https://chat.example/services/T1/other", "https://chat.example/" + hash("/services/T1/other")},
		{"https://chat.example?token=canary", "https://chat.example/" + hash("?token=canary")},
		{"http://[::1]:8080/in?next=https://canary", "http://[::1]:8080/" + hash("/in?next=https://canary")},
		{"https://chat.example/", "https://chat.example/"},
		{"https://chat.example", "https://chat.example"},
		{ListenerURL, ListenerURL},
		{"", ""},
	} {
		changes := auditedChange(t, j, func(s *Source) { s.CallbackURL = c.url })
		if len(changes) != 1 {
			t.Fatalf("%s: the entry has %v, want one change", c.url, changes)
		}
		assert.Equal(t, c.url, changes[0].After, c.want)
		assert.Equal(t, c.url+": the previous URL shows its token", strings.Contains(changes[0].Before, "canary"), false)
	}
}

func TestAuditLogHashesOptionsWithAURL(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel18)
	optionsAfter := func(options string) string {
		return auditedChange(t, j, func(s *Source) { s.Options = []byte(options) })[0].After
	}
	assert.Equal(t, "options without a URL", optionsAfter(`{"toleranceSeconds":60}`), `{"toleranceSeconds":60}`)
	first := optionsAfter(`{"notificationUrl":"https://in.example/canary"}`)
	assert.HasPrefix(t, "options with a URL", first, "hmac-sha256:")
	assert.Equal(t, "another URL has the same hash", optionsAfter(`{"notificationUrl":"https://in.example/other"}`) == first, false)
}

// TestOlderAuditEntriesKeepTheirURLs also checks that a node applies the entries of level 17 as version 0.17.0 does.
func TestOlderAuditEntriesKeepTheirURLs(t *testing.T) {
	t.Parallel()
	const url, options = "https://chat.example/canary", `{"notificationUrl":"https://in.example/canary"}`
	j := connectedJournal(t, Plan{})
	j.apply(0, toLevel17)
	changes := auditedChange(t, j, func(s *Source) {
		s.CallbackURL = url
		s.Options = []byte(options)
	})
	assert.Equal(t, "URL at level 17", changes[0].After, url)
	assert.Equal(t, "options at level 17", changes[1].After, options)

	j.apply(0, toLevel18)
	older := entriesOf(j.m)
	changes = auditedChange(t, j, func(s *Source) { s.MaxPerSecond = 5 })
	assert.Equal(t, "changes after the level has risen", fmt.Sprint(changes), "[{maxPerSecond 0 5}]")
	r := j.apply(0, Audited{ada, DeleteSource{Tenant: 1, PublicID: "src_1"}})
	assert.Equal(t, "outcome of the deletion", r.Outcome, OK)

	// A restore verifies the chain of hashes.
	all := entriesOf(mustRestore(t, written(t, j.m.Snapshot())))
	assert.Equal(t, "older entries", fmt.Sprint(all[:len(older)]), fmt.Sprint(older))
	assert.Equal(t, "newer entries show the token", strings.Contains(fmt.Sprint(all[len(older):]), "canary"), false)
}
