package server

import (
	"fmt"
	"io"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/backupfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// encryptBackups configures the node to encrypt its scheduled backups, if the settings name any recipients.
func encryptBackups(s *settings.Node) error {
	recipients, err := backupfile.ParseRecipients(s.BackupRecipients)
	if err != nil {
		return fmt.Errorf("--backup-encrypt-to: %w", err)
	}
	if s.BackupRecipientsFile != "" {
		more, err := backupfile.ReadRecipients(s.BackupRecipientsFile)
		if err == nil {
			recipients = append(recipients, more...)
			err = backupfile.CheckRecipients(recipients)
		}
		if err != nil {
			return fmt.Errorf("--backup-recipients-file: %w", err)
		}
	}
	if len(recipients) > 0 {
		s.Cluster.EncryptBackup = func(w io.Writer) (io.WriteCloser, error) { return backupfile.Encrypt(w, recipients) }
	}
	return nil
}

// uploadBackups configures the bucket for scheduled backups. It sends no request, because an object store that is down must
// not keep a node from starting.
func uploadBackups(s *settings.Node) error {
	if s.BackupURL == "" {
		return nil
	}
	at, err := bucket.Parse(s.BackupURL)
	if err == nil {
		s.Cluster.BackupBucket, err = bucket.New(at, s.S3)
	}
	if err != nil {
		return fmt.Errorf("--backup-url: %w", err)
	}
	return nil
}
