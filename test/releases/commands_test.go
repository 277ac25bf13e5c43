package releases

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// wantCLIRefused runs a command as the admin, which must fail with a text.
func (c *cluster) wantCLIRefused(t *testing.T, v version, text string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), v.binary(t), append(args, c.adminFlags(t)...)...)
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), text) {
		t.Errorf("%s of %s: got %v, want a refusal with %q:\n%s", args, v.name, err, text, out)
	}
}

// TestReleasedSnapshotCommands saves and restores a backup of today's feature level with the binaries of releases.
func TestReleasedSnapshotCommands(t *testing.T) {
	t.Parallel()
	for _, release := range chosen(upgradable) {
		t.Run(release.name, func(t *testing.T) {
			t.Parallel()
			kek, backup := newKEK(t, today), filepath.Join(t.TempDir(), "backup")
			s := openShop(t, startCluster(t, today, kek))
			s.wantLevel(t, today.level)
			for _, key := range []string{"one", "two", "three"} {
				assert.Must(t, s.claimAndSave(key))
			}
			var saved, inspected object
			assert.Must(t, json.Unmarshal([]byte(s.cli(t, release, "snapshot", "save", backup, "--json")), &saved))
			assert.Must(t, json.Unmarshal([]byte(run(t, "", today.binary(t), "snapshot", "inspect", backup, "--json")), &inspected))
			if inspected["records"] != 3.0 || inspected["locks"] != 1.0 || inspected["featureLevel"] != float64(today.level) {
				t.Errorf("the backup has %v", inspected)
			}
			if release.level > released("0.5.0").level {
				s.wantPlainBackup(t, release, backup, saved, inspected)
				return
			}
			for _, name := range []string{"clusterId", "featureLevel", "recordBytes"} { // docs/UPGRADING.md names these
				delete(saved, name)
			}
			wantWithin(t, "the output of save", saved, inspected)
			run(t, "", release.binary(t), "snapshot", "verify", backup)

			for _, restorer := range []version{release, today} {
				s.wantRestored(t, restorer, backup)
			}
			s.wantLockHeld(t)

			// Today's command line gets the backup without a wrapper, so the release cannot read it.
			s.cli(t, today, "snapshot", "save", backup+".plain")
			if out, err := exec.Command(release.binary(t), "snapshot", "verify", backup+".plain").CombinedOutput(); err == nil {
				t.Errorf("today's backup is wrapped: %s", out)
			}
			s.Stop()

			old := startCluster(t, release, kek)
			old.wantCLIRefused(t, release, "belonged to no cluster", "snapshot", "restore", backup, "--yes", "--other-cluster")
		})
	}
}

func (s *shop) wantRestored(t *testing.T, restorer version, backup string) {
	t.Helper()
	s.ok(t, "DELETE /v1/record?scope=s&key=two", s.apiKey, nil)
	s.cli(t, restorer, "snapshot", "restore", backup, "--yes")
	assert.Must(t, s.WaitReady())
	assert.Must(t, s.resultKept("two"))
}

// wantPlainBackup checks a backup that 0.6.0 or a later release has saved. Those get no wrapper, and verify only the checksums of a
// backup above their feature level.
func (s *shop) wantPlainBackup(t *testing.T, release version, backup string, saved, inspected object) {
	t.Helper()
	if release.level == today.level {
		wantWithin(t, "the output of save", saved, inspected)
		run(t, "", release.binary(t), "snapshot", "verify", backup)
		s.wantRestored(t, release, backup)
	} else if saved["checksumsOnly"] != true {
		t.Errorf("save does not say that it has verified only the checksums: %v", saved)
	}
	s.wantRestored(t, today, backup)
	s.wantLockHeld(t)
}

// TestSecretFileWithSpaces: 55f02ef kept the spaces around a secret, and 0.5.0 dropped them.
func TestSecretFileWithSpaces(t *testing.T) {
	t.Parallel()
	s := openShop(t, startCluster(t, today, newKEK(t, today)))
	for name, spaced := range map[string]string{"after": providerSecret + " ", "before": " " + providerSecret} {
		file := filepath.Join(t.TempDir(), "secret")
		assert.Must(t, os.WriteFile(file, []byte(spaced+"\n"), 0o600))
		s.cli(t, today, "source", "create", "generic", "--tenant=shop", "--name", name, "--secret-file", file)
		for secret, verifies := range map[string]bool{spaced: true, providerSecret: true, "another": false} {
			if _, err := s.signedWebhook("?source="+name, secret, "event"); (err == nil) != verifies {
				t.Errorf("the file has %q, and the provider %q: %v", spaced, secret, err)
			}
		}
	}
}
