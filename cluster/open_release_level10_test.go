package cluster

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/fsm"
)

// These tenants are in the files from feature level 10 on.
const (
	narrowTenant  fsm.TenantID = 8
	limitedTenant fsm.TenantID = 9
)

// wantStoredLevel10 checks what record_level10.py has added.
func wantStoredLevel10(t *testing.T, m *fsm.Machine) {
	t.Helper()
	wantStoredPermissions(t, m)
	wantStoredCreators(t, m)
	wantStoredEventsOfLevel10(t, m)
	wantStoredHourlyAudit(t, m)
	wantStoredRejections(t, m)
	if len(m.Directory().SourceNamed(narrowTenant, "github", "resigned").ResignSecret) == 0 {
		t.Error("the source for GitHub has lost its secret to re-sign with")
	}
}

func wantStoredPermissions(t *testing.T, m *fsm.Machine) {
	t.Helper()
	d := m.Directory()
	var got []string
	for _, key := range d.Keys(narrowTenant) {
		got = append(got, fmt.Sprintf("key %s: %s", key.Name, key.Scopes))
	}
	for _, link := range d.OpenLinks(narrowTenant, d.WallMs(m.ClockMs())) {
		got = append(got, fmt.Sprintf("link %s: %s", link.Name, link.Scopes))
	}
	want := []string{"key reader: webhooks:read", "key developer: webhooks:listen", "link support: webhooks:read"}
	if !slices.Equal(got, want) {
		t.Errorf("the permissions are %q, want %q", got, want)
	}
}

// wantStoredCreators checks that both temporary destinations still belong to the API key that may listen.
func wantStoredCreators(t *testing.T, m *fsm.Machine) {
	t.Helper()
	d := m.Directory()
	var got []string
	for _, s := range d.TemporaryDestinations(d.SourceNamed(narrowTenant, "generic", "owned")) {
		got = append(got, s.Destination+" by "+s.CreatedBy)
	}
	developer := d.Keys(narrowTenant)[1].PublicID
	if want := []string{"listen_first by " + developer, "listen_second by " + developer}; !slices.Equal(got, want) {
		t.Errorf("the temporary destinations are %q, want %q", got, want)
	}
}

// wantStoredEventsOfLevel10 checks the withheld response body, and the copy that a replay has given to a temporary destination.
func wantStoredEventsOfLevel10(t *testing.T, m *fsm.Machine) {
	t.Helper()
	var got []string
	for _, listed := range storedEvents(m, narrowTenant, "owned") {
		e := m.Event(narrowTenant, listed.ID)
		if len(e.Payload) == 0 {
			t.Errorf("the event %s has lost its payload", e.ProviderID)
		}
		var withheld []string
		for _, attempt := range e.Kept {
			withheld = append(withheld, attempt.Withheld())
		}
		got = append(got, fmt.Sprintf("%s: %s, test: %v, replays: %d, withheld: %v", e.Destination, e.Status, e.Synthetic, e.Replays, withheld))
	}
	want := []string{
		": queued, test: false, replays: 0, withheld: [allowed_range]", // it has no name, because the source had one destination then
		"listen_second: queued, test: false, replays: 1, withheld: []",
		"tested: queued, test: true, replays: 0, withheld: []",
		"tested: queued, test: true, replays: 0, withheld: []",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the events are %q, want %q", got, want)
	}
}

// wantStoredHourlyAudit checks that the second temporary destination and the second test have no audit entries.
func wantStoredHourlyAudit(t *testing.T, m *fsm.Machine) {
	t.Helper()
	tenant := m.Directory().Tenant(narrowTenant).PublicID
	entries, _ := m.AuditLog(0, math.MaxInt16)
	var got []string
	for _, e := range entries {
		for _, change := range e.Changes {
			if e.Tenant == tenant && change.Member == "destination" {
				got = append(got, e.Action+" "+change.After)
			}
		}
	}
	want := []string{"destination.create listen_first", "event.replay listen_second", "destination.create tested", "destination.test tested"}
	if !slices.Equal(got, want) {
		t.Errorf("the audit entries about destinations are %q, want %q", got, want)
	}
}

func wantStoredRejections(t *testing.T, m *fsm.Machine) {
	t.Helper()
	today := fsm.DayOf(m.Directory().WallMs(m.ClockMs()))
	var got int64
	for _, day := range m.UsageDays(limitedTenant, today-1, today) {
		got += day.Count(fsm.MeterRejected)
	}
	if got != 3 {
		t.Errorf("the rate limit has rejected %d claims, want 3", got)
	}
}
