package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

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

		"plan|set|p|--max-stored-bytes|1,5GB":      "a comma is ambiguous",
		"key|create|--tenant|t|--expires-in|1M":    "minutes or months",
		"events|list|--tenant|t|--from|25/12/2026": "put the year first",
	} {
		api := clitest.NewAdminAPI(t, nil)
		_, errText, _ := program.Run(t, api.Env(), strings.Split(line, "|")...)
		got := strings.Join(api.Requests, "\n")
		if got == "" {
			got = errText
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s in it", line, got, want)
		}
	}
}

func TestCredentialsAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	check := func(name, value, want string, flags ...string) {
		t.Helper()
		api := clitest.NewAdminAPI(t, nil)
		_, errText, _ := program.Run(t, map[string]string{"SYLLECTA_SERVER": `"` + api.URL + "\"\r", name: value}, append([]string{"usage"}, flags...)...)
		if !slices.Equal(api.Tokens, []string{"Bearer " + want}) {
			t.Errorf("%s=%q %v: got %q; %s", name, value, flags, api.Tokens, errText)
		}
	}
	for _, saved := range clitest.SavedAs(clitest.Token + "\n") {
		file := clitest.WriteFile(t, saved, 0o600)
		check("SYLLECTA_ADMIN_TOKEN_FILE", file+"\r", clitest.Token)
		check("", "", clitest.Token, "--api-key-file", file)
	}
	quoted := `"` + clitest.Token + `"`
	check("SYLLECTA_API_KEY", quoted+"\r\n", clitest.Token)
	check("SYLLECTA_ADMIN_TOKEN", " "+clitest.Token+"\r", clitest.Token)
	check("SYLLECTA_ADMIN_TOKEN_FILE", clitest.WriteFile(t, quoted, 0o600), quoted) // the nodes read the same file
}

func TestGoClientTrimsItsEnvironment(t *testing.T) {
	api := clitest.NewAdminAPI(t, nil)
	t.Setenv("SYLLECTA_SERVER", `"`+api.URL+"\"\r")
	t.Setenv("SYLLECTA_API_KEY", " ck_key\r\n")
	t.Setenv("SYLLECTA_CA_FILE", "\r")
	c, err := client.New(client.WithoutRetries())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Plans(t.Context()); !slices.Equal(api.Tokens, []string{"Bearer ck_key"}) {
		t.Errorf("got %q, %v", api.Tokens, err)
	}
	if _, err := client.New(client.WithAPIKey(" ")); err == nil {
		t.Error("a blank key took the one of the environment")
	}
}
