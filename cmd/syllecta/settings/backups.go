package settings

import (
	"strings"

	"filippo.io/age"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/backupfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
)

const hidden = "(hidden)"

// shownIf returns a function that hides a value unless parse accepts it. Any part of an invalid value may be a password or a
// secret key.
func shownIf[T any](parse func(string) (T, error)) func(string) string {
	return func(value string) string {
		if _, err := parse(value); err != nil {
			return hidden
		}
		return value
	}
}

// shownUnlessIdentity hides a value that is an "identity", which is what the encryption tool age calls a secret key.
func shownUnlessIdentity(value string) string {
	if backupfile.IsIdentity(value) {
		return hidden
	}
	return value
}

func (n *Node) setBackupURL(value string) bool {
	_, err := bucket.Parse(value)
	n.BackupURL = value
	return value == "" || err == nil
}

func (n *Node) setS3Endpoint(value string) bool {
	_, err := bucket.ParseEndpoint(value)
	n.S3.Endpoint = value
	return value == "" || err == nil
}

func parseRecipients(list string) ([]age.Recipient, error) {
	return backupfile.ParseRecipients(strings.Split(list, ","))
}

func (n *Node) setBackupRecipients(value string) bool {
	if value == "" {
		return true
	}
	_, err := parseRecipients(value)
	n.BackupRecipients = strings.Split(value, ",")
	return err == nil
}

func (n *Node) setBackupRecipientsFile(value string) bool {
	n.BackupRecipientsFile = value
	return len(value) <= maxTextBytes && !backupfile.IsIdentity(value)
}
