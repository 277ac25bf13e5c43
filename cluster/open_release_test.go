package cluster

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/syllecta/syllecta/cluster/internal/legacy"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/stored"
)

func storedFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func storedID(key string) fsm.RecordID { return fsm.RecordID{Tenant: 1, Scope: "s", Key: key} }

// wantStoredState checks what expires. It takes a machine whose clock stands where the release left it.
func wantStoredState(t *testing.T, m *fsm.Machine) {
	t.Helper()
	if v := m.View(storedID("done")); string(v.Record.Body) != `"paid"` || m.View(storedID("leased")).State != fsm.StateLocked {
		t.Errorf("result %+v, lock %+v", v, m.View(storedID("leased")))
	}
	if _, claims := m.Usage(1); claims < 2 {
		t.Errorf("%d claims", claims)
	}
	type event struct {
		id         string
		status     fsm.EventStatus
		duplicates int
	}
	want := map[event]bool{{"dead", fsm.EventFailed, 1}: true, {"off", fsm.EventQueued, 1}: true, {"over", fsm.EventHeld, 1}: true}
	// At level 5, an event that no destination got is no duplicate when it is sent again. From level 6 on, it keeps its payload instead.
	if m.Directory().FeatureLevel == fsm.Level5 {
		want[event{"nowhere", fsm.EventIgnored, 0}], want[event{"nowhere", fsm.EventHeld, 0}] = true, true
	} else {
		want[event{"nowhere", fsm.EventIgnored, 1}] = true
	}
	events := m.EventLog()
	defer events.Close()
	for _, e := range events.List(fsm.EventQuery{Tenant: 1, Provider: "generic", Limit: 10}).Events {
		got := event{e.ProviderID, e.Status, int(e.Duplicates)}
		if !want[got] {
			t.Errorf("event %+v", e)
		}
		const retentionMs = 20 * 86_400_000 // of the plan
		left := m.Directory().PayloadEndsAtMs(e) - m.ClockMs()
		if (e.Status == fsm.EventFailed || e.Status == fsm.EventHeld) && (left > retentionMs || left < retentionMs-60_000) {
			t.Errorf("the payload of %s is kept for %d ms", e.ProviderID, left)
		}
		delete(want, got)
	}
	if len(want) > 0 {
		t.Errorf("missing events: %v", want)
	}
	if m.Directory().HasLevel(fsm.Level5) {
		wantStoredDestinations(t, m)
	}
	if m.Directory().HasLevel(fsm.Level6) {
		wantStoredFilter(t, m)
		wantStoredDeletion(t, m)
	}
	if m.Directory().HasLevel(fsm.Level7) {
		wantStoredCache(t, m)
		wantStoredOutage(t, m)
	}
	if m.Directory().HasLevel(fsm.Level8) {
		wantStoredVersions(t, m)
		wantStoredHistory(t, m)
	}
	if m.Directory().HasLevel(fsm.Level9) {
		wantStoredListeners(t, m)
		wantStoredSettingsOfLevel9(t, m)
	}
	if m.Directory().HasLevel(fsm.Level10) {
		wantStoredLevel10(t, m)
	}
	if m.Directory().HasLevel(fsm.Level11) {
		wantStoredLevel11(t, m)
	}
	if m.Directory().HasLevel(fsm.Level17) {
		wantStoredLevel17(t, m)
	}
}

// listenersTenant is in the files from feature level 9 on.
const listenersTenant fsm.TenantID = 7

// wantStoredListeners checks the permanent and the temporary destination for listeners, and the events that wait for each.
func wantStoredListeners(t *testing.T, m *fsm.Machine) {
	t.Helper()
	d := m.Directory()
	source := d.SourceNamed(listenersTenant, "generic", "heard")
	var destinations []string
	for _, s := range slices.Concat(d.Destinations(source)[1:], d.TemporaryDestinations(source)) {
		destinations = append(destinations, fmt.Sprintf("%s: %s, temporary: %v", s.Destination, s.CallbackURL, s.Temporary()))
	}
	want := []string{"behind: listener, temporary: false", "listen_kept: listener, temporary: true"}
	if !slices.Equal(destinations, want) {
		t.Errorf("the further destinations are %q, want %q", destinations, want)
	}

	var events []string
	for _, e := range storedEvents(m, listenersTenant, "heard") {
		events = append(events, fmt.Sprintf("%s: %s, test: %v", e.Destination, e.Status, e.Synthetic))
	}
	want = []string{
		"default: queued, test: false", "behind: queued, test: false", "listen_kept: queued, test: false",
		"behind: queued, test: true", "listen_kept: queued, test: true",
	}
	if !slices.Equal(events, want) {
		t.Errorf("the events are %q, want %q", events, want)
	}
}

// wantStoredSettingsOfLevel9 checks the secret to re-sign with, and the header in a filter and in an order key.
func wantStoredSettingsOfLevel9(t *testing.T, m *fsm.Machine) {
	t.Helper()
	resigned := m.Directory().SourceNamed(listenersTenant, "stripe", "resigned")
	if len(resigned.ResignSecret) == 0 {
		t.Error("the source has lost its secret to re-sign with")
	}
	shops := m.Directory().SourceNamed(listenersTenant, "generic", "shops")
	if got, want := shops.OrderBy, "header:X-Shop"; got != want {
		t.Errorf("the source orders by %q, want %q", got, want)
	}
	if got, want := fmt.Sprint(shops.Filter.Fields), "[{header:X-Shop [acme.*]}]"; got != want {
		t.Errorf("the filter is %s, want %s", got, want)
	}
}

// versionsTenant is in the files from feature level 8 on.
const versionsTenant fsm.TenantID = 6

// wantStoredVersions checks that a source remembers both API versions of an event, and that the duplicate counts once for two destinations.
func wantStoredVersions(t *testing.T, m *fsm.Machine) {
	t.Helper()
	sources := m.Directory().Sources(versionsTenant)
	stripe := sources[slices.IndexFunc(sources, func(s *fsm.Source) bool { return s.Provider == "stripe" })]
	if got, want := m.MixedVersions(stripe), []string{"2025-09-30.clover", "2026-03-25.dahlia"}; !slices.Equal(got, want) {
		t.Errorf("the API versions are %q, want %q", got, want)
	}
	log := m.EventLog()
	defer log.Close()
	got := log.Count(fsm.EventQuery{Tenant: versionsTenant, Provider: "stripe"})
	// The events count as held, because their destinations are paused.
	want := []fsm.EventCount{{Provider: "stripe", Status: fsm.EventHeld, Events: 2, Duplicates: 2, DuplicateWebhooks: 1}}
	if !slices.Equal(got, want) {
		t.Errorf("the counts are %+v, want %+v", got, want)
	}
}

// wantStoredHistory checks that delivered and unmatched events have lost their payloads in one order, oldest first.
func wantStoredHistory(t *testing.T, m *fsm.Machine) {
	t.Helper()
	var got []string
	for _, e := range storedEvents(m, versionsTenant, "history") {
		hasPayload := len(m.Event(versionsTenant, e.ID).Payload) > 0
		got = append(got, fmt.Sprintf("%s, payload: %v", e.Status, hasPayload))
	}
	want := []string{
		"processed, payload: false", "ignored, payload: false", "processed, payload: false", "ignored, payload: false",
		"processed, payload: true", "ignored, payload: true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// cacheTenant is in the files from feature level 7 on.
const cacheTenant fsm.TenantID = 5

// storedEvents returns the events of one of a tenant's sources, oldest first.
func storedEvents(m *fsm.Machine, tenant fsm.TenantID, source string) []*fsm.Event {
	log := m.EventLog()
	defer log.Close()
	events := log.List(fsm.EventQuery{Tenant: tenant, Provider: "generic", Limit: 20}).Events
	slices.Reverse(events)
	return slices.DeleteFunc(events, func(e *fsm.Event) bool { return e.SourceName != source })
}

// wantStoredCache checks that all delivered events are there, and that only the oldest have lost their payloads.
func wantStoredCache(t *testing.T, m *fsm.Machine) {
	t.Helper()
	var hasPayload []bool
	for _, e := range storedEvents(m, cacheTenant, "cached") {
		hasPayload = append(hasPayload, len(m.Event(cacheTenant, e.ID).Payload) > 0)
	}
	if want := []bool{false, false, false, false, false, false, true, true}; !slices.Equal(hasPayload, want) {
		t.Errorf("the events have payloads: %v, want %v", hasPayload, want)
	}
}

// wantStoredOutage checks that the attempts in an outage have used no retry, and that the removed destination's event was ignored.
func wantStoredOutage(t *testing.T, m *fsm.Machine) {
	t.Helper()
	var got []string
	for _, e := range storedEvents(m, cacheTenant, "down") {
		got = append(got, fmt.Sprintf("%s: %s, attempted: %v, retries used: %d", e.Destination, e.Status, e.Attempts > 0, e.ScheduleAttempts))
	}
	want := []string{"default: queued, attempted: true, retries used: 0", "removed: ignored, attempted: false, retries used: 0"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// wantDeclineKnown takes the declined lock over, once its lease of a second has expired.
func wantDeclineKnown(t *testing.T, n *Node) {
	t.Helper()
	takeover := claim(fsm.RecordID{Tenant: cacheTenant, Scope: "s", Key: "declined"}, "other")
	var r fsm.Result
	waitFor(t, "the takeover of the declined lock", func() bool {
		r = mustPropose(t, n, takeover)
		return r.Outcome == fsm.Granted
	})
	if !r.EarlierDeclined {
		t.Errorf("the takeover does not know of the decline: %+v", r)
	}
}

// wantDeclineInBackup takes the declined lock over by the backup's own clock. A running node cannot do that after a restore,
// because a restore counts the backup's age, and the lock expires after a day.
func wantDeclineInBackup(t *testing.T, m *fsm.Machine) {
	t.Helper()
	const leaseMs = 1000
	takeover := fsm.Encode(claim(fsm.RecordID{Tenant: cacheTenant, Scope: "s", Key: "declined"}, "other"))
	_, results, err := m.Apply(m.Index()+1, m.Term(), fsm.EncodeEntry(m.ClockMs()+leaseMs, fsm.BatchID{1}, takeover))
	if err != nil {
		t.Fatal(err)
	}
	if !results[0].EarlierDeclined {
		t.Errorf("the takeover does not know of the decline: %+v", results[0])
	}
}

// The files have these tenants from feature level 6 on.
const (
	keptTenant fsm.TenantID = 3
	goneTenant fsm.TenantID = 4
)

var goneLock, goneResult = fsm.RecordID{Tenant: goneTenant, Scope: "s", Key: "held"}, fsm.RecordID{Tenant: goneTenant, Scope: "s", Key: "done"}

// wantStoredFilter checks the filter, and that both the delivered and the unmatched event keep their payloads for the replay window.
func wantStoredFilter(t *testing.T, m *fsm.Machine) {
	t.Helper()
	var got []string
	for _, s := range m.Directory().Sources(keptTenant) {
		got = append(got, fmt.Sprintf("%v, ordered by %s, dedupe %s", s.Filter.Fields, s.OrderBy, s.Dedupe))
	}
	events := m.EventLog()
	defer events.Close()
	for _, e := range events.List(fsm.EventQuery{Tenant: keptTenant, Provider: "generic", Limit: 10}).Events {
		got = append(got, fmt.Sprintf("%s is %s, awaiting: %v", e.ProviderID, e.Status, e.Awaiting()))
		left, payload := m.Directory().PayloadEndsAtMs(e)-m.ClockMs(), m.Event(keptTenant, e.ID).Payload
		if e.Form != fsm.PayloadWhole || len(payload) == 0 || left > fsm.ReplayWindowMs || left < fsm.ReplayWindowMs-60_000 {
			t.Errorf("%s keeps %d bytes in form %v for %d ms", e.ProviderID, len(payload), e.Form, left)
		}
	}
	slices.Sort(got)
	want := []string{"[{/currency [eur ch*]}], ordered by /currency, dedupe content", "eur is processed, awaiting: false",
		"usd is ignored, awaiting: true"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// goneItems counts which of its lock, result and event the deleted tenant still has.
func goneItems(m *fsm.Machine) int {
	events := m.EventLog()
	defer events.Close()
	count := len(events.List(fsm.EventQuery{Tenant: goneTenant, Limit: 10}).Events)
	for _, id := range []fsm.RecordID{goneLock, goneResult} {
		if m.View(id).State != fsm.StateAbsent {
			count++
		}
	}
	return count
}

func wantStoredDeletion(t *testing.T, m *fsm.Machine) {
	t.Helper()
	if all := m.Deletions(); len(all) != 1 || all[0].Tenant != goneTenant || !all[0].Whole || all[0].EndedAtMs != 0 || goneItems(m) != 3 {
		t.Errorf("the deletions are %+v with %d items left, want a running one with 3", all, goneItems(m))
	}
}

// wantDeletionFinished waits until the node has ended the deletion that the release began.
func wantDeletionFinished(t *testing.T, n *Node) {
	t.Helper()
	waitFor(t, "the end of the stored deletion", func() bool {
		all := n.Deletions()
		return len(all) == 1 && all[0].EndedAtMs != 0
	})
	n.State.read(func(m *fsm.Machine) {
		if slug := m.Directory().Tenant(goneTenant).Slug; goneItems(m) != 0 || slug == "gone" {
			t.Errorf("the deleted tenant has %d items, and the slug %q", goneItems(m), slug)
		}
	})
}

// wantStoredDestinations checks the second tenant, which the files have from feature level 5 on.
func wantStoredDestinations(t *testing.T, m *fsm.Machine) {
	t.Helper()
	var got []string
	for _, s := range m.Directory().Sources(2) {
		got = append(got, fmt.Sprintf("%s %v %v %d", s.Destination, s.EventTypes, s.HeaderNames, s.TimeoutMs))
	}
	events := m.EventLog()
	defer events.Close()
	for _, e := range events.List(fsm.EventQuery{Tenant: 2, Provider: "generic", Limit: 10}).Events {
		got = append(got, fmt.Sprintf("%s for %s: %v", e.ProviderID, e.Destination, e.Status == fsm.EventQueued))
	}
	for _, key := range []string{"early", "deleted"} {
		got = append(got, fmt.Sprintf("result %s: %s", key, m.View(fsm.RecordID{Tenant: 2, Scope: "s", Key: key}).Record.Body))
	}
	slices.Sort(got)
	want := []string{" [] [] 0", "billing [invoice.*] [X-Team] 7000", "early for billing: true", "early for default: true",
		"early for paid: true", "late for default: true", "late for paid: true", "paid [*.paid] [X-Team] 7000", "result deleted: ",
		`result early: "kept"`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// wantStoredService checks, on a running node, what never expires. was is the directory as the release left it.
func wantStoredService(t *testing.T, n *Node, dir string, was *fsm.Directory) {
	t.Helper()
	var told struct {
		Token, AuditHash string
		Fence, AuditSeq  uint64
	}
	if err := json.Unmarshal(storedFile(t, dir+".json"), &told); err != nil {
		t.Fatal(err)
	}
	if d := n.Directory(); len(d.Keys(1)) != 1 || len(d.Sources(1)) != 4 || d.PlanOf(d.Tenant(1)).MonthlyEvents != 3 {
		t.Errorf("directory %+v", d)
	}
	if r := mustPropose(t, n, claim(storedID("held"), "other")); r.Outcome == fsm.Granted {
		t.Error("a held lock is granted again")
	}
	token, _ := hex.DecodeString(told.Token)
	mustPropose(t, n, fsm.Release{ID: storedID("held"), Token: fsm.Token(token)})
	if r := mustPropose(t, n, claim(storedID("held"), "other")); r.Outcome != fsm.Granted || r.Fence <= told.Fence {
		t.Errorf("after a release with the stored token: %+v", r)
	}
	if was.HasLevel(fsm.Level6) {
		wantDeletionFinished(t, n)
	}
	if entries, _ := n.AuditLog(told.AuditSeq-1, 1); len(entries) != 1 || hex.EncodeToString(entries[0].Hash[:]) != told.AuditHash {
		t.Errorf("audit entry %d: %+v", told.AuditSeq, entries)
	}
	if _, err := Inspect(bytes.NewReader(backupOf(t, n))); err != nil { // also verifies the audit chain
		t.Error(err)
	}
}

func TestReleasedBackupsRestore(t *testing.T) {
	t.Parallel()
	for _, commit := range stored.Releases {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(stored.Unpack(t, commit, "wal-snapshot."), "wal-snapshot")
			file, state := storedFile(t, dir+".backup"), newTestReplay(t)
			if err := state.Restore(io.NopCloser(legacy.NewReader(bytes.NewReader(file)))); err != nil {
				t.Fatal(err)
			}
			wantStoredState(t, state.machine)
			if state.machine.Directory().HasLevel(fsm.Level7) {
				wantDeclineInBackup(t, state.machine)
			}

			n := waitForLeader(t, openNode(t, Config{BootstrapExpect: 1}))
			_, err := n.Restore(t.Context(), bytes.NewReader(file[:len(file)-1]), RestoreOptions{})
			wantReason(t, err, ReasonBadSnapshot, "truncated")
			wantNoSpool(t, n)
			restoreInto(t, n, file)
			wantStoredService(t, n, dir, state.machine.Directory())
		})
	}
}

func TestReleasedDirectoriesOpen(t *testing.T) {
	t.Parallel()
	for _, commit := range stored.Releases[1:] {
		t.Run(commit, func(t *testing.T) { wantDirectoriesOpen(t, commit) })
	}
}

func wantDirectoriesOpen(t *testing.T, commit string) {
	t.Parallel()
	root := stored.Unpack(t, commit)
	recovering := filepath.Join(stored.Unpack(t, commit, "boltdb-log"), "boltdb-log")
	if err := os.Rename(filepath.Join(root, recoveryFile), filepath.Join(recovering, recoveryFile)); err != nil {
		t.Fatal(err)
	}
	dirs := map[string]string{"pending recovery": recovering}
	for _, name := range stored.Directories {
		dirs[name] = filepath.Join(root, name)
	}
	for name, dir := range dirs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kind, err := logstore.KindIn(dir)
			if err != nil {
				t.Fatal(err)
			}
			m := replayStored(t, dir, logstore.Options{Kind: kind, Logger: hclog.NewNullLogger(), ReadOnly: true})
			wantStoredState(t, m)
			n := waitForLeader(t, openNode(t, Config{BootstrapExpect: 1, DataDir: dir, LogStore: kind}))
			wantStoredService(t, n, dir, m.Directory())
			if m.Directory().HasLevel(fsm.Level7) {
				wantDeclineKnown(t, n)
			}
		})
	}
}

func newTestReplay(t *testing.T) *replay {
	t.Helper()
	state, err := newReplay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(state.close)
	return state
}

func replayStored(t *testing.T, dir string, o logstore.Options) *fsm.Machine {
	t.Helper()
	store, err := logstore.Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	s, state := new(Survey), newTestReplay(t)
	if err := s.readSnapshot(filepath.Join(dir, snapstore.Dir), state); err != nil {
		t.Fatal(err)
	}
	if err := s.readLog(store, state); err != nil {
		t.Fatal(err)
	}
	return state.machine
}
