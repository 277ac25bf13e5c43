package server

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// UseSecretsDir makes the node read the admin token and the key-encryption keys from files in --secrets-dir. Each of these
// secrets also has a setting of its own. If that setting names a file, the node reads the secret from that file instead.
//
// A node that bootstraps a cluster on its own also creates the files that are missing. Any other node needs copies of its
// cluster's secrets.
func UseSecretsDir(s *settings.Node, log *slog.Logger) error {
	if s.SecretsDir != "" && s.Cluster.BootstrapExpect == 1 {
		if err := os.MkdirAll(s.SecretsDir, 0o700); err != nil {
			return fmt.Errorf("--secrets-dir: %w", err)
		}
	}
	return findSecrets(s, func(file *string, content string) error { return createSecret(*file, content, log) })
}

// findSecrets sets the paths of the secrets in --secrets-dir. For each file that is missing and may be created, it calls the
// function `create`. The arguments are a pointer to the field of s that holds the file's path, and a newly generated secret.
func findSecrets(s *settings.Node, create func(file *string, content string) error) error {
	if s.SecretsDir == "" {
		return nil
	}
	alone := s.Cluster.BootstrapExpect == 1
	_, kek := envelope.NewKEK()
	secrets := []struct {
		file          *string
		name, content string
	}{
		{&s.KEKFile, "kek", kek},
		{&s.AdminTokenFile, "admin-token", rand.Text()},
	}
	for _, secret := range secrets {
		if *secret.file != "" {
			continue
		}
		path := filepath.Join(s.SecretsDir, secret.name)
		*secret.file = path
		switch {
		case !isMissing(path):
			continue
		case !alone:
			return fmt.Errorf("%s is missing; all nodes need the same file, so copy it from another node; only --bootstrap creates it",
				path)
		case secret.file == &s.KEKFile && cluster.HasNode(s.Cluster.DataDir):
			return fmt.Errorf("%s is missing, and a new key could not decrypt the webhooks in %s; "+
				"restore the file from your copy; if this node never had a key, create one with: syllecta kek generate --out %s",
				path, s.Cluster.DataDir, shellWord(path))
		}
		if err := create(secret.file, secret.content); err != nil {
			return err
		}
	}
	return nil
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// createSecret writes a file that only its owner can read. It creates the file atomically and durably, and never replaces an
// existing file.
func createSecret(path, content string, log *slog.Logger) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("creating %s: %w", path, err)
	}
	defer dir.Close()
	f, err := os.CreateTemp(dir.Name(), ".new-*")
	if err != nil {
		return fmt.Errorf("creating %s: %w", path, err)
	}

	_, err = f.WriteString(content + "\n")
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Link(f.Name(), path) // unlike a rename, a link fails if path exists
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) {
			err = fmt.Errorf("--secrets-dir needs a file system with hard links; choose a directory on another one: %w", err)
		}
	}
	err = errors.Join(err, os.Remove(f.Name()), dir.Sync())
	if err != nil {
		return fmt.Errorf("creating %s: %w", path, err)
	}
	log.Info("created a secret", "file", path)
	return nil
}

var plainWord = regexp.MustCompile(`^[\w./:-]+$`)

// shellWord quotes text for a command that a person pastes.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
