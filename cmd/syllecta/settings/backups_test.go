package settings

import (
	"fmt"
	"strings"
	"testing"

	"filippo.io/age"
)

func TestBackupSettingsRepeatNoSecret(t *testing.T) {
	t.Parallel()
	//lint:ignore SA1019 Users have X25519 keys.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	secret, recipient := identity.String()[len("AGE-SECRET-KEY-1"):], identity.Recipient().String()
	for _, arg := range []string{
		"--backup-encrypt-to=" + identity.String(), "--backup-encrypt-to=" + recipient + "," + strings.ToLower(identity.String()),
		"--backup-encrypt-to=" + secret, "--backup-recipients-file=" + identity.String(),
		"--backup-url=s3://id:" + secret + "@backups/p", "--s3-endpoint=http://id:" + secret + "@127.0.0.1",
	} {
		_, err := load(t, []string{arg}, nil, "")
		if err == nil || strings.Contains(strings.ToUpper(err.Error()), secret) {
			t.Errorf("%s: %v", arg, err)
		}
	}
	got, err := load(t, nil, nil, fmt.Sprintf("backup_encrypt_to = [%q, %[1]q]", recipient))
	if err != nil || len(got.BackupRecipients) != 2 {
		t.Errorf("two recipients: %v, %v", got.BackupRecipients, err)
	}
}
