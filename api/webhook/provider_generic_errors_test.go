package webhook

import "testing"

func TestUnknownHMACChoiceListsTheValidOnes(t *testing.T) {
	t.Parallel()
	for want, options := range map[string]HMAC{
		`unknown hash "sha3"; use one of sha1, sha256, sha512`:             {Hash: "sha3"},
		`unknown encoding "base32"; use one of base64, hex`:                {Encoding: "base32"},
		`unknown timestampFormat "iso"; use one of rfc3339, unix, unix-ms`: {TimestampFormat: "iso"},
		`key must name the secret's encoding; use one of base64, hex, raw`: {Key: "a secret"},
	} {
		options.Header = "X-Signature"
		if _, err := options.scheme(); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
