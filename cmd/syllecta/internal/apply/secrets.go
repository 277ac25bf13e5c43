package apply

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"unicode/utf8"

	"github.com/syllecta/syllecta/internal/input"
)

// maxSecretFileBytes is larger than any valid secret.
const maxSecretFileBytes = 16 << 10

// Secrets says where to look up the secrets that a file refers to.
type Secrets struct {
	// Dir is the directory against which relative paths are resolved.
	Dir string
	// Env returns the value of an environment variable, or "".
	Env func(name string) string
}

var (
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	// likeASecret matches API keys and signing secrets, which an error message must not echo.
	likeASecret = regexp.MustCompile(`^(ck|whsec)_\S{20}`)
)

// read returns the secret that a value in the configuration file refers to. The caller should put the field's name in front of
// an error's text, as in "secret cannot be read".
//
// read does not check the permissions of a secret's file, because Docker and Kubernetes mount secrets readable for all users
// of a container.
func (s Secrets) read(value any) (secret string, err error) {
	table, _ := value.(map[string]any)
	variable, _ := table["env"].(string)
	file, _ := table["file"].(string)
	switch {
	case len(table) != 1 || variable+file == "" || likeASecret.MatchString(variable+file):
		return "", errors.New(`must be { file = "PATH" } or { env = "NAME" }; never put the secret itself in this file`)
	case file != "":
		secret, err = s.readFile(file)
	case !variableName.MatchString(variable):
		return "", errors.New("has an invalid variable name; use only letters, digits and _, without $")
	default:
		secret = input.Trim(s.Env(variable))
		if secret == "" {
			err = fmt.Errorf("refers to the environment variable %s, which is not set or is empty", clip(variable))
		}
	}
	if err == nil && !utf8.ValidString(secret) {
		err = errors.New("is not valid UTF-8")
	}
	return secret, err
}

func (s Secrets) readFile(name string) (string, error) {
	path, err := input.Path(name)
	if err != nil {
		return "", fmt.Errorf("cannot be read: %w", err)
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.Dir, path)
	}
	content, err := input.ReadFile(path, maxSecretFileBytes)
	if err != nil {
		return "", fmt.Errorf("cannot be read: %w", err)
	}
	secret := input.Trim(string(content))
	if secret == "" {
		return "", fmt.Errorf("cannot be read: %s is empty", path)
	}
	return secret, nil
}
