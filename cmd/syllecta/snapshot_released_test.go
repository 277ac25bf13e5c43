package main

import (
	"encoding/json"
	"hash/maphash"
	"path/filepath"
	"strings"
	"testing"

	agelib "filippo.io/age"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/backupfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
	"github.com/syllecta/syllecta/test/stored"
)

func TestReleasedEncryptedBackupsRestore(t *testing.T) {
	t.Parallel()
	for _, commit := range stored.Releases[3:] { // those before 0.6.0 could not encrypt
		t.Run(commit, func(t *testing.T) {
			dir := stored.Unpack(t, commit, "wal-log.", "identity", "kek")
			backup, identity, kek := filepath.Join(dir, "wal-log.backup.age"), filepath.Join(dir, "identity"), filepath.Join(dir, "kek")
			m := decryptedState(t, backup, identity)
			wantKeptPayloads(t, m, kek)
			if m.Directory().HasLevel(fsm.Level11) {
				wantEventsWithoutBody(t, m, kek)
			}

			token := "--admin-token-file=" + clitest.WriteFile(t, clitest.Token, 0o600)
			server := "--server=" + startServer(t, token, "--kek-file="+kek).url
			for _, step := range []struct {
				code int
				want string
				args []string
			}{
				{cli.ExitUsage, "--identity", []string{"snapshot", "verify", backup}},
				{cli.ExitOK, "restored", []string{"snapshot", "restore", backup, "--identity", identity, "--yes", token, server}},
				{cli.ExitOK, `"ch*"`, []string{"source", "list", "--tenant=kept", "--json", token, server}},
			} {
				if out, errText, code := program.Run(t, nil, step.args...); code != step.code || !strings.Contains(out+errText, step.want) {
					t.Fatalf("%v: exit code %d, %s%s", step.args, code, out, errText)
				}
			}
		})
	}
}

// decryptedState returns a machine whose clock stands where the release left it. On a running node, the payloads would have expired.
func decryptedState(t *testing.T, backup, identity string) *fsm.Machine {
	t.Helper()
	identities := func() ([]agelib.Identity, error) { return backupfile.ReadIdentities(identity) }
	file, err := backupfile.Open(t.Context(), backup, backupfile.Options{Identities: identities})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	r, err := snapshot.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := fsm.Restore(fsm.Config{HashSeed: maphash.MakeSeed()}, r)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// decryptedPayloads returns the payloads of a tenant's events.
func decryptedPayloads(t *testing.T, m *fsm.Machine, id fsm.TenantID, kekFile string) map[*fsm.Event][]byte {
	t.Helper()
	keks, err := envelope.LoadKEKs(kekFile)
	if err != nil {
		t.Fatal(err)
	}
	tenant := m.Directory().Tenant(id)
	key, err := keks.Unwrap(tenant.PublicID, []byte(tenant.DataKey))
	if err != nil {
		t.Fatal(err)
	}
	log := m.EventLog()
	defer log.Close()
	payloads := make(map[*fsm.Event][]byte)
	for _, e := range log.List(fsm.EventQuery{Tenant: id, Limit: 10}).Events {
		payloads[e], err = key.Open("event/"+m.Directory().SourceByID(e.Source).OriginID(), m.Event(id, e.ID).Payload)
		if err != nil {
			t.Fatalf("decrypting %s: %v", e.ProviderID, err)
		}
	}
	return payloads
}

// wantKeptPayloads decrypts and decompresses the payloads of the delivered and of the unmatched event.
func wantKeptPayloads(t *testing.T, m *fsm.Machine, kekFile string) {
	t.Helper()
	const keptTenant = 3
	payloads := decryptedPayloads(t, m, keptTenant, kekFile)
	if len(payloads) != 2 {
		t.Fatalf("%d events, want 2", len(payloads))
	}
	for e, plain := range payloads {
		if webhook.DecodedSize(plain) <= len(plain) {
			t.Fatalf("%s has no compressed payload", e.ProviderID)
		}
		var got struct{ Currency, Note string }
		s, err := webhook.DecodeStored(plain)
		if err != nil || json.Unmarshal(s.Payload, &got) != nil || got.Currency != e.ProviderID || got.Note != strings.Repeat("kept ", 2000) {
			t.Errorf("the payload of %s is %.100s, %v", e.ProviderID, s.Payload, err)
		}
	}
}

// wantEventsWithoutBody checks that the events of record_level11.py are still recognized as having no body.
func wantEventsWithoutBody(t *testing.T, m *fsm.Machine, kekFile string) {
	t.Helper()
	const sendersTenant = 10
	payloads := decryptedPayloads(t, m, sendersTenant, kekFile)
	if len(payloads) != 3 {
		t.Fatalf("%d events, want 3", len(payloads))
	}
	for e, plain := range payloads {
		s, err := webhook.DecodeStored(plain)
		if err != nil {
			t.Fatal(err)
		}
		if !webhook.IsWithoutBody(s.Headers) {
			t.Errorf("the headers of %s are %v, want the mark of an event without a body", e.ProviderID, s.Headers)
		}
	}
}
