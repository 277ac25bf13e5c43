package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/fsm"
)

// sendersTenant is in the files from feature level 11 on.
const sendersTenant fsm.TenantID = 10

// wantStoredLevel11 checks what record_level11.py has added. TestReleasedEncryptedBackupsRestore decrypts the payloads.
func wantStoredLevel11(t *testing.T, m *fsm.Machine) {
	t.Helper()
	for name, want := range map[string]string{
		"handshake": `{"challenge":{"header":"X-Challenge","field":"verification"}}`,
		"bodiless":  `{"token":{"header":"X-Pin","idHeader":"X-Id","typeHeader":"X-Kind"},"emptyResponse":true}`,
	} {
		if got := m.Directory().SourceNamed(sendersTenant, "generic", name).Options; string(got) != want {
			t.Errorf("the options of %s are %s, want %s", name, got, want)
		}
	}

	var got []string
	for _, e := range storedEvents(m, sendersTenant, "bodiless") {
		got = append(got, fmt.Sprintf("%s: %s, duplicates: %d", e.RawType, e.Status, e.Duplicates))
	}
	want := []string{"named: queued, duplicates: 1", "unnamed: queued, duplicates: 0", "unnamed: queued, duplicates: 0"}
	if !slices.Equal(got, want) {
		t.Errorf("the events without a body are %q, want %q", got, want)
	}
}
