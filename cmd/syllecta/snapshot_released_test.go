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
			wantKeptPayloads(t, decryptedState(t, backup, identity), kek)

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

// wantKeptPayloads decrypts and decompresses the payloads of the delivered and of the unmatched event.
func wantKeptPayloads(t *testing.T, m *fsm.Machine, kekFile string) {
	t.Helper()
	keks, err := envelope.LoadKEKs(kekFile)
	if err != nil {
		t.Fatal(err)
	}
	kept := m.Directory().Tenant(3)
	key, err := keks.Unwrap(kept.PublicID, []byte(kept.DataKey))
	if err != nil {
		t.Fatal(err)
	}
	log := m.EventLog()
	defer log.Close()
	events := log.List(fsm.EventQuery{Tenant: kept.ID, Limit: 10}).Events
	if len(events) != 2 {
		t.Fatalf("%d events, want 2", len(events))
	}
	for _, e := range events {
		plain, err := key.Open("event/"+m.Directory().SourceByID(e.Source).OriginID(), m.Event(kept.ID, e.ID).Payload)
		if err != nil || !webhook.IsCompressed(plain) {
			t.Fatalf("%s has no compressed payload: %v", e.ProviderID, err)
		}
		var got struct{ Currency, Note string }
		s, err := webhook.DecodeStored(plain)
		if err != nil || json.Unmarshal(s.Payload, &got) != nil || got.Currency != e.ProviderID || got.Note != strings.Repeat("kept ", 2000) {
			t.Errorf("the payload of %s is %.100s, %v", e.ProviderID, s.Payload, err)
		}
	}
}
