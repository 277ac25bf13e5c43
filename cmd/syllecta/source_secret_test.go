package main

import (
	"io"
	"strings"
	"testing"
)

// TestSecretsKeepTheirSpaces: a node tries a secret with its outer spaces and without, so the command must send them.
func TestSecretsKeepTheirSpaces(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("x", maxSourceSecretBytes)
	for text, want := range map[string]string{
		"secret \n":                      "secret ",
		" secret":                        " secret",
		"\tsec ret\u00a0\r\n":            "\tsec ret\u00a0",
		"\ufeff \n\n secret \r\n \n":     " secret ",
		"\xff\xfes\x00 \x00\r\x00\n\x00": "s ",
		longest + " \n":                  longest,
		longest + "x":                    "",
		" \n":                            "",
		"one \ntwo":                      "",
	} {
		for _, file := range []string{"-", writeToken(t, text, 0o600)} {
			got, err := (&terminal{in: strings.NewReader(text), err: io.Discard}).readSourceSecrets([]string{file})
			if strings.Join(got, "") != want || (err != nil) != (want == "") {
				t.Errorf("%.40q from %s: got %.40q, %v", text, file, got, err)
			}
		}
	}
}
