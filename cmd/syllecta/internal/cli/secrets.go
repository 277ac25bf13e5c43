package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/secretfile"
)

const (
	minAdminTokenBytes = 16
	maxAdminTokenBytes = 4096
)

// ReadAdminToken reads the admin token from a file, which must be readable by its owner alone.
func ReadAdminToken(path string) (string, error) { return ReadSecret("admin token", path) }

// ReadAPIKey reads an API key from a file that only its owner can read. It removes quotes around the key, because they are
// never part of a key.
func ReadAPIKey(path string) (string, error) {
	key, err := ReadSecret("API key", path)
	return input.Value(key), err
}

// ReadSecret reads a secret from a pipe, or from a file that only its owner can read. The parameter what names the secret in errors.
func ReadSecret(what, path string) (string, error) {
	content, err := ReadPrivate(what, path)
	if err != nil {
		return "", err
	}
	return CheckSecret(what, path, content)
}

// ReadReloadedSecret is like ReadSecret, but rejects a pipe. It is for a file that a node reads again while it runs.
func ReadReloadedSecret(what, path string) (string, error) {
	content, err := secretfile.Read(path)
	if err != nil {
		return "", fileError(what, err)
	}
	return CheckSecret(what, path, content)
}

// CheckSecret trims the content of a secret's file, checks its length and characters, and returns the secret.
func CheckSecret(what, path string, content []byte) (string, error) {
	secret := input.Trim(string(content))
	if len(secret) < minAdminTokenBytes || len(secret) > maxAdminTokenBytes {
		return "", UsageErrorf("%s file %s contains %d bytes; it must contain %d to %d",
			what, path, len(secret), minAdminTokenBytes, maxAdminTokenBytes)
	}
	if lines := 1 + strings.Count(secret, "\n"); lines > 1 {
		return "", UsageErrorf("%s file %s contains %d lines; it must contain only the %s", what, path, lines, what)
	}
	if strings.ContainsFunc(secret, func(r rune) bool { return r <= ' ' || r == ',' || r > '~' }) {
		return "", UsageErrorf("%s file %s: only visible ASCII characters without commas are allowed", what, path)
	}
	return secret, nil
}

// ReadPrivate reads a pipe or a file that only its owner can read, and trims each line. The parameter what names the content in
// errors.
func ReadPrivate(what, path string) ([]byte, error) {
	content, err := ReadPrivateText(what, path)
	if err != nil {
		return nil, err
	}
	return input.Lines(content), nil
}

// ReadPrivateText is ReadPrivate without the trimming of lines.
func ReadPrivateText(what, path string) ([]byte, error) {
	content, err := secretfile.ReadTextOnce(path)
	if err != nil {
		return nil, fileError(what, err)
	}
	return content, nil
}

// fileError names the file's purpose in an error. A file that is readable but unsuitable counts as wrong usage.
func fileError(what string, err error) error {
	if _, ofSystem := errors.AsType[*fs.PathError](err); ofSystem {
		return fmt.Errorf("%s file: %w", what, err)
	}
	return UsageErrorf("%s file: %w", what, err)
}
