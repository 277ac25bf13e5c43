package gatewaycmd

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestUnknownEventSuggestsACommand(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"GET " + shopEvents + "?id=evt_1Stripe&limit=5": `{"events":[{"eventId":"evt_2"}]}`,
		"GET " + shopEvents + "?id=order-7&limit=5":     `{"events":[]}`,
	}
	for id, want := range map[string]string{
		"evt_1Stripe": "that is a provider's id; run: syllecta events show evt_2 --tenant shop\n",
		"order-7":     "ids were searched; to search payloads, run: syllecta events search order-7 --tenant shop\n",
	} {
		_, errText, code := program.Run(t, clitest.NewAdminAPI(t, answers).Env(), "events", "show", id, "--tenant", "shop")
		if !strings.HasSuffix(errText, want) {
			t.Errorf("stderr = %q, want it to end with %q", errText, want)
		}
		if code != cli.ExitNotFound {
			t.Errorf("%s: exit code = %d, want %d", id, code, cli.ExitNotFound)
		}
	}
}

func TestEventSaysWhichBodiesWereWithheld(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET " + shopEvents + "/evt_2": `{"eventId":"evt_2","attemptLog":[{"number":1,"statusCode":500,"answerWithheld":"allowed_range"},` +
			`{"number":2,"statusCode":502},{"number":3,"statusCode":500,"answerWithheld":"allowed_range"}]}`,
	})
	out, _, _ := program.Run(t, api.Env(), "events", "show", "evt_2", "--tenant", "shop")
	for _, want := range []string{"\nAttempts 1, 3: The response body was withheld", "keep_private_answers"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestRawSaysWhyValuesStayMasked(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"GET " + shopEvents + "/evt_masked":            `{"payloadForm":"raw","masked":true,"payload":{}}`,
		"GET " + shopEvents + "/evt_masked?raw=true":   `{"payloadForm":"raw","masked":true,"payload":{}}`,
		"GET " + shopEvents + "/evt_clear?raw=true":    `{"payloadForm":"raw","masked":false,"payload":{}}`,
		"GET " + shopEvents + "/evt_redacted?raw=true": `{"payloadForm":"redacted","masked":false,"payload":{}}`,
		"GET " + shopEvents + "/evt_gone?raw=true":     `{"payloadForm":"none"}`,
	}
	for args, want := range map[string]string{
		"evt_masked --raw":        "syllecta tenant update shop --payload-policy raw_debug_window",
		"evt_redacted --raw":      "only a redacted copy",
		"evt_masked":              "",
		"evt_masked --raw --json": "",
		"evt_clear --raw":         "",
		"evt_gone --raw":          "",
	} {
		_, got, _ := program.Run(t, clitest.NewAdminAPI(t, answers).Env(), strings.Fields("events show --tenant shop "+args)...)
		if want == "" && got != "" {
			t.Errorf("%s: stderr = %q, want nothing", args, got)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: stderr = %q, want it to contain %q", args, got, want)
		}
	}
}

func TestEventShowsItsDuplicatesOldestFirst(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET " + shopEvents + "/evt_2": `{"eventId":"evt_2","duplicates":[{"at":"2026-11-29T12:00:09.000Z","source":"eu"},` +
			`{"at":"2026-11-29T12:00:04.000Z","source":"eu"}]}`,
	})
	out, _, _ := program.Run(t, api.Env(), "events", "show", "evt_2", "--tenant", "shop")
	assert.Contains(t, "the output", out, "12:00:04.000Z  eu\n2026-11-29T12:00:09.000Z")
}

func TestHeldEventSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, map[string]string{
		"GET " + shopEvents + "/evt_2": `{"eventId":"evt_2","status":"held","replayError":"the event is held until its tenant is resumed"}`,
	})
	out, _, _ := program.Run(t, api.Env(), "events", "show", "evt_2", "--tenant", "shop")
	assert.Contains(t, "the output", out, "A replay is not possible: the event is held until its tenant is resumed.")
}
