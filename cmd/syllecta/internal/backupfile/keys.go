package backupfile

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/syllecta/syllecta/internal/input"
)

const (
	// maxKeyFileBytes is enough for hundreds of post-quantum recipients.
	maxKeyFileBytes = 1 << 20
	identityPrefix  = "AGE-SECRET-KEY-"
)

type (
	// Recipient is a public key, which encrypts.
	Recipient = age.Recipient
	// Identity is a secret key, which decrypts.
	Identity = age.Identity
)

// IsIdentity reports whether a text contains an age secret key. Such a text must never appear in a message.
func IsIdentity(text string) bool { return strings.Contains(strings.ToUpper(text), identityPrefix) }

// ParseRecipients parses age public keys. Its errors never quote a value, because the value may be a secret key by mistake.
func ParseRecipients(values []string) ([]age.Recipient, error) {
	var all []age.Recipient
	for i, value := range values {
		r, err := parseRecipient(input.Value(value))
		if err != nil {
			return nil, fmt.Errorf("recipient %d: %w", i+1, err)
		}
		all = append(all, r)
	}
	return all, CheckRecipients(all)
}

// ReadRecipients reads a file that has one age public key on each line. Empty lines and comments after # are skipped.
func ReadRecipients(path string) ([]age.Recipient, error) {
	all, err := readKeys(path, "recipient", parseRecipient)
	if err != nil {
		return nil, err
	}
	return all, CheckRecipients(all)
}

// ReadIdentities reads a file of secret keys, as age-keygen writes it.
func ReadIdentities(path string) ([]age.Identity, error) {
	return readKeys(path, "identity", parseIdentity)
}

// CheckRecipients returns an error if age cannot encrypt one file to all of the recipients.
func CheckRecipients(recipients []age.Recipient) error {
	hybrid := 0
	for _, r := range recipients {
		if _, is := r.(*age.HybridRecipient); is {
			hybrid++
		}
	}
	if hybrid > 0 && hybrid < len(recipients) {
		return errors.New("age cannot combine post-quantum recipients (age1pq1…) with other recipients; use only one kind")
	}
	return nil
}

// Encrypt returns a writer that encrypts into w, in the binary format of the age command. The file is complete only after Close,
// which does not close w. Without recipients, the writer passes its bytes on as they are.
func Encrypt(w io.Writer, recipients []age.Recipient) (io.WriteCloser, error) {
	if len(recipients) == 0 {
		return unencrypted{w}, nil
	}
	return age.Encrypt(w, recipients...)
}

type unencrypted struct{ io.Writer }

func (unencrypted) Close() error { return nil }

func readKeys[Key any](path, kind string, parse func(string) (Key, error)) (keys []Key, err error) {
	if IsIdentity(path) {
		return nil, errors.New("expected a file name, but the value is a secret key")
	}
	text, err := input.ReadFile(path, maxKeyFileBytes)
	if err != nil {
		return nil, err
	}
	if IsEncrypted(text) {
		return nil, fmt.Errorf("%s is itself encrypted with age; instead of the file name, pass: <(age -d FILE)", path)
	}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = input.Value(line)
		if line == "" {
			continue
		}
		key, err := parse(line)
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", path, i+1, err)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s contains no %s", path, kind)
	}
	return keys, nil
}

func parseRecipient(text string) (age.Recipient, error) {
	// Bech32 is case-insensitive, but age accepts recipients only in lower case.
	switch lower := strings.ToLower(text); {
	case IsIdentity(text):
		return nil, errors.New("it is a secret key, not a recipient; print its recipient with: age-keygen -y FILE")
	case !strings.HasPrefix(lower, "age1"):
		return nil, errors.New("it is not an age recipient, which begins with age1; SSH keys are not supported")
	case strings.ContainsAny(text, " \t\n,;"):
		return nil, errors.New("it contains more than a single recipient; specify each recipient separately")
	default:
		//lint:ignore SA1019 Released settings contain X25519 recipients, which the replacement rejects.
		if parsed, err := age.ParseRecipients(strings.NewReader(lower)); err == nil {
			return parsed[0], nil
		}
	}
	return nil, errors.New("it is mistyped or incomplete, or it is a plugin recipient, which is not supported")
}

func parseIdentity(text string) (age.Identity, error) {
	switch upper := strings.ToUpper(text); {
	case strings.HasPrefix(upper, "AGE1"):
		return nil, errors.New("it is a recipient, which can only encrypt; specify the identity file that age-keygen created")
	case !strings.HasPrefix(upper, identityPrefix):
		return nil, errors.New("it is not an age identity, which begins with " + identityPrefix + "; SSH keys and plugins are not supported")
	default:
		if parsed, err := age.ParseIdentities(strings.NewReader(upper)); err == nil {
			return parsed[0], nil
		}
	}
	return nil, errors.New("the secret key is mistyped or incomplete, or the line has more than one key")
}
