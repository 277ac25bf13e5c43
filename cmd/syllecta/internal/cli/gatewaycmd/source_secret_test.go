package gatewaycmd

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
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
		for _, file := range []string{"-", clitest.WriteFile(t, text, 0o600)} {
			got, err := readSourceSecrets((&cli.Terminal{In: strings.NewReader(text), Err: io.Discard}), []string{file})
			if strings.Join(got, "") != want || (err != nil) != (want == "") {
				t.Errorf("%.40q from %s: got %.40q, %v", text, file, got, err)
			}
		}
	}
}

func TestSecretsAndBodiesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	for _, saved := range clitest.SavedAs("whsec_abc\n") {
		term := &cli.Terminal{In: strings.NewReader(saved), Err: io.Discard}
		want := "whsec_abc " // a node tries it with the spaces and without
		if saved[0] == ' ' {
			want = " " + want
		}
		if got, err := readSourceSecrets(term, []string{"-", clitest.WriteFile(t, saved, 0o600)}); !slices.Equal(got, []string{want, want}) {
			t.Errorf("%q: got %q, %v", saved, got, err)
		}
	}
	var warning bytes.Buffer
	got, err := readSourceSecrets((&cli.Terminal{In: strings.NewReader("'abc'\n"), Err: &warning}), []string{"-"})
	assert.SliceEqual(t, fmt.Sprintf("secrets (error: %v)", err), got, []string{"'abc'"})
	assert.Contains(t, "warning", warning.String(), "quotes")
	assert.Lacks(t, "warning", warning.String(), "abc")
}
