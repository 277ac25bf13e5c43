package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
)

const noTime = "it is not a time such as 2026-12-25, 2026-12-25 10:00, 2026-12-25T10:00:00+01:00 or 1h ago"

// savedAs returns a text of ASCII as editors and shells save it.
func savedAs(text string) []string {
	text = strings.ReplaceAll(text, "\n", " \r\n")
	wide := strings.Join(strings.Split(text, ""), "\x00")
	return []string{" " + text, "\ufeff" + text, "\xff\xfe" + wide + "\x00", wide + "\x00", "\xfe\xff\x00" + wide}
}

func TestFlagsTakeWhatPeopleType(t *testing.T) {
	t.Parallel()
	// A command line has | between its arguments.
	for line, want := range map[string]string{
		"plan|set|p|--max-stored-bytes|1GB":                          `"maxStoredBytes":1000000000`,
		"plan|set|p|--max-ttl-seconds|7d":                            `"maxTtlSeconds":604800`,
		"plan|set|p|--event-retention|2w":                            `"eventRetentionDays":14`,
		"plan|set|p|--monthly-claims|1,000,000":                      `"monthlyClaims":1000000`,
		"plan|set|p|--monthly-claims|0x10":                           `"monthlyClaims":16`,
		"plan|set|p\r|--on-exceed|Hold":                              `"onExceed":"hold"`,
		"key|create|--tenant|t\r|--scope|Records:Read, usage:read":   `"scopes":["records:read","usage:read"]`,
		"key|create|--tenant|t|--expires-at|2099-01-31 10:00":        `"expiresAt":"2099-01-31T10:00:00`,
		"source|create|Stripe|--tenant|t|--raw=Yes":                  `"provider":"stripe"`,
		"source|create|stripe|--tenant|t|--dedupe-window|7 days":     `"dedupeWindowSeconds":604800`,
		"source|create|stripe|--tenant|t|--retry-delays|5 s, 2 days": `"retryDelaysSeconds":[5,172800]`,
		"source|create|stripe|--tenant|t|--callback-url| ":           `"callbackUrl":" "`,
		"events|list|--tenant|t|--provider|Stripe":                   `provider=stripe`,
		"events|list|--tenant|t|--status|Failed":                     `status=delivery_failed`,
		"events|list|--tenant|t|--from|2026-12-25 10:00":             `from=2026-12-25T10%3A00%3A00Z`,
		"events|list|--tenant|t|--to|25 Dec 2026":                    `to=2026-12-25`,
		"usage|--from|2026/12/01":                                    `from=2026-12-01`,
		"record|show|'s'|k |--tenant|t":                              `%27s%27`,
		"record|show|s|k |--tenant|t":                                `key=k+`,
		"record|list|--tenant|t|--scope|'S' ":                        `scope=%27S%27+`,

		"plan|set|p|--max-stored-bytes|1,5GB":      "a comma may mark",
		"key|create|--tenant|t|--expires-in|1M":    "minutes or months",
		"events|list|--tenant|t|--from|25/12/2026": "write the year first",
	} {
		api := newAdminAPI(t, nil)
		_, errText, _ := runVerb(t, api.env(), strings.Split(line, "|")...)
		got := strings.Join(api.requests, "\n")
		if got == "" {
			got = errText
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s in it", line, got, want)
		}
	}
}

func TestExpiryLiesAhead(t *testing.T) {
	t.Parallel()
	cmd, now := newKeyCreate(new(tenantFlags)), time.Now()
	if err := cmd.ParseFlags([]string{"--expires-at=30d"}); err != nil {
		t.Fatal(err)
	}
	if spec, err := (&keyCreateFlags{expiresAt: "30d"}).spec(cmd, now); err != nil || spec.ExpiresAt.Sub(now) != 720*time.Hour {
		t.Errorf("got %v, %v", spec.ExpiresAt, err)
	}
}

func TestCredentialsAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	check := func(name, value, want string, flags ...string) {
		t.Helper()
		api := newAdminAPI(t, nil)
		_, errText, _ := runVerb(t, map[string]string{"SYLLECTA_SERVER": `"` + api.URL + "\"\r", name: value}, append([]string{"usage"}, flags...)...)
		if !slices.Equal(api.tokens, []string{"Bearer " + want}) {
			t.Errorf("%s=%q %v: got %q; %s", name, value, flags, api.tokens, errText)
		}
	}
	for _, saved := range savedAs(testToken + "\n") {
		file := writeToken(t, saved, 0o600)
		check("SYLLECTA_ADMIN_TOKEN_FILE", file+"\r", testToken)
		check("", "", testToken, "--api-key-file", file)
	}
	quoted := `"` + testToken + `"`
	check("SYLLECTA_API_KEY", quoted+"\r\n", testToken)
	check("SYLLECTA_ADMIN_TOKEN", " "+testToken+"\r", testToken)
	check("SYLLECTA_ADMIN_TOKEN_FILE", writeToken(t, quoted, 0o600), quoted) // the nodes read the same file

	f := adminFlags{t: &terminal{env: func(string) string { return "" }}, tokenFile: writeToken(t, quoted, 0o600)}
	if _, err := f.token(); err != nil || !strings.Contains(f.t.tokenFrom, "quotes") {
		t.Errorf("a refusal would name %q, %v", f.t.tokenFrom, err)
	}
}

func TestGoClientTrimsItsEnvironment(t *testing.T) {
	api := newAdminAPI(t, nil)
	t.Setenv("SYLLECTA_SERVER", `"`+api.URL+"\"\r")
	t.Setenv("SYLLECTA_API_KEY", " ck_key\r\n")
	t.Setenv("SYLLECTA_CA_FILE", "\r")
	c, err := client.New(client.WithoutRetries())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Plans(t.Context()); !slices.Equal(api.tokens, []string{"Bearer ck_key"}) {
		t.Errorf("got %q, %v", api.tokens, err)
	}
	if _, err := client.New(client.WithAPIKey(" ")); err == nil {
		t.Error("a blank key took the one of the environment")
	}
}

func TestSecretsAndBodiesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	for _, saved := range savedAs("whsec_abc\n") {
		term := &terminal{in: strings.NewReader(saved), err: io.Discard}
		want := "whsec_abc " // a node tries it with the spaces and without
		if saved[0] == ' ' {
			want = " " + want
		}
		if got, err := term.readSourceSecrets([]string{"-", writeToken(t, saved, 0o600)}); !slices.Equal(got, []string{want, want}) {
			t.Errorf("%q: got %q, %v", saved, got, err)
		}
	}
	var warning bytes.Buffer
	got, err := (&terminal{in: strings.NewReader("'abc'\n"), err: &warning}).readSourceSecrets([]string{"-"})
	if !slices.Equal(got, []string{"'abc'"}) || !strings.Contains(warning.String(), "quotes") || strings.Contains(warning.String(), "abc") {
		t.Errorf("got %q, %v and the warning %q", got, err, &warning)
	}
	for _, saved := range savedAs("[1,\n2]") {
		if got, err := readBody(strings.NewReader(saved), "-"); string(bytes.TrimSpace(got)) != "[1, \r\n2]" {
			t.Errorf("%q: got %q, %v", saved, got, err)
		}
	}
	if _, err := readBody(strings.NewReader("[1,\nx]"), "-"); err == nil || !strings.Contains(err.Error(), "line 2") {
		t.Errorf("got %v", err)
	}
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, errText, code := runVerb(t, nil, "tls", "init", "--dir", dir+"\r", "n=127.0.0.1"); code != exitOK {
		t.Fatal(errText)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, c := range []struct {
		name string
		read func(path string) (any, error)
	}{
		{"kek", func(path string) (any, error) { return envelope.LoadKEKs(path) }},
		{"gossip.key", func(path string) (any, error) { return cluster.ReadGossipKeys(path) }},
		{"ca.pem", func(path string) (any, error) { return cluster.ReadCertificates(path) }},
		{"ca.pem", func(path string) (any, error) {
			_, err := client.New(client.WithCAFile(path), client.WithAPIKey("k"))
			return nil, err
		}},
		{"ca.key", func(path string) (any, error) { return cluster.ReadKeyPair(in("ca.pem"), path) }},
	} {
		text, err := os.ReadFile(in(c.name))
		if err != nil {
			t.Fatal(err)
		}
		want, _ := c.read(in(c.name))
		for _, saved := range savedAs(string(text)) {
			if got, err := c.read(writeToken(t, saved, 0o600)); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, beginning with %q: read differently (%v)", c.name, saved[:4], err)
			}
		}
	}
}
