package gatewaycmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

var repeatedSpaces = regexp.MustCompile(` {2,}`)

// printedFor runs a command against a source with the given JSON fields. In the output, a bar separates the columns.
func printedFor(t *testing.T, fields, line string) string {
	source := `{"id":"src_1","provider":"stripe","name":"default","enabled":true,"callbackUrl":"https://a.example",` + fields + `}`
	api := clitest.NewAdminAPI(t, map[string]string{
		listShop:                        `{"sources":[` + source + `]}`,
		"GET " + shopSources + "/src_1": source,
		"GET " + shopSources + "/src_1/destinations":         `{"destinations":[` + source + `]}`,
		"GET " + shopSources + "/src_1/destinations/default": source,
	})
	out, _, _ := program.Run(t, api.Env(), strings.Fields(line+" --tenant shop")...)
	return repeatedSpaces.ReplaceAllString(out, "|")
}

const (
	deliveredOnce = `"lastSuccessAt":"2026-11-23T11:00:00.000Z"`
	retryIsAhead  = `"queued":1,"nextAttemptAt":"2999-01-01T00:00:00.000Z"`
)

func TestOKNeedsASuccess(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, delivery, want string }{
		{"no attempt", `"queued":0`, "unknown"},
		{"first attempt is due", `"queued":1,"nextAttemptAt":"2020-01-01T00:00:00.000Z"`, "unknown"},
		{"failure under an earlier leader", retryIsAhead, "retrying"},
		{"three failures under an earlier leader", `"queued":1,"stuck":{"count":1}`, "retrying"},
		{"success", deliveredOnce, "ok"},
		{"success beside a retry", deliveredOnce + "," + retryIsAhead, "ok"},
		{"success beside a stuck event", deliveredOnce + `,"queued":1,"stuck":{"count":1}`, "partly stuck"},
		{"success before a suspension", deliveredOnce + `,"held":true`, "held"},
	} {
		fields := `"delivery":{"breaker":"closed",` + c.delivery + `}`
		for _, line := range []string{"source list", "source destination list stripe"} {
			assert.Contains(t, c.name+": "+line, printedFor(t, fields, line), "|enabled|"+c.want+"|")
		}
		for _, line := range []string{"source show stripe", "source destination show stripe default"} {
			assert.Contains(t, c.name+": "+line, printedFor(t, fields, line), "\ndeliveries|"+c.want)
		}
	}
}

func TestSummaryOfSeveralDestinations(t *testing.T) {
	t.Parallel()
	const (
		unknown = `"queued":0`
		failing = `"failingSince":"2026-11-23T11:00:00.000Z"`
		held    = `"queued":2,"held":true`
	)
	for _, c := range []struct{ a, b, want string }{
		{deliveredOnce, deliveredOnce, "ok|0"},
		{deliveredOnce, unknown, "unknown: b|0"},
		{unknown, unknown, "unknown|0"},
		{unknown, retryIsAhead, "retrying: b|1"},
		{retryIsAhead, retryIsAhead, "retrying: a, b|2"},
		{retryIsAhead, failing, "failing: a, b|1"},
		{held, held, "held|4 (held)"},
	} {
		destination := func(name, delivery string) string {
			return `{"name":"` + name + `","enabled":true,"callbackUrl":"https://a.example","delivery":{"breaker":"closed",` + delivery + `}}`
		}
		fields := `"destinations":[` + destination("a", c.a) + "," + destination("b", c.b) + "]"
		assert.Contains(t, "source list", printedFor(t, fields, "source list"), "|enabled|"+c.want+"|")
	}
}

func TestHeldEventsAreNotShownAsQueued(t *testing.T) {
	t.Parallel()
	const fields = `"delivery":{"breaker":"open","queued":3,"held":true,"pausedUntil":"2999-01-01T00:00:00.000Z","pausedBy":"failures"}`
	assert.Contains(t, "source list", printedFor(t, fields, "source list"), "|held|3 (held)|")
	shown := printedFor(t, fields, "source show stripe")
	assert.Contains(t, "source show", shown, "events held|3\n")
	assert.Lacks(t, "source show", shown, "events replay")
}

func TestUnusedResignSecretIsShownAsUnused(t *testing.T) {
	t.Parallel()
	const (
		resigned = "provider's signature|re-signed for each attempt"
		unused   = "provider's signature|attempts are not re-signed"
		warning  = `"resignSkipped":true,"resignWarning":"attempts are not re-signed while the source delivers normalized JSON"`
	)
	for _, c := range []struct{ line, fields, want string }{
		{"source show stripe", `"raw":true`, resigned},
		{"source show stripe", warning, unused},
		{"source show stripe", `"raw":false`, unused}, // a server of 0.17.0 sends no warning
		{"source destination show stripe default", warning, unused},
		{"source destination show stripe default", `"resignWarning":"the secret looks wrong"`, resigned},
	} {
		assert.Contains(t, c.line+" with "+c.fields, printedFor(t, `"resigns":true,`+c.fields, c.line), c.want)
	}
}

func TestEventTypesAreShownAsTheyAreTyped(t *testing.T) {
	t.Parallel()
	out := printedFor(t, `"eventTypes":["invoice.*","Order Created"]`, "source destination show stripe default")
	assert.Contains(t, "output", out, `event types|invoice.*,"Order Created"`)
}

func TestUnknownDeliveriesShowTheirDeadLetters(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"source list", "source destination list stripe"} {
		assert.Contains(t, line, printedFor(t, `"delivery":{"breaker":"closed","failed":3}`, line), "|unknown (3 failed)|")
	}
}

func TestEachDestinationWarnsOfItsResignSecret(t *testing.T) {
	t.Parallel()
	source := `{"id":"src_1","destinations":[{"name":"default"},{"name":"billing","resignWarning":"attempts are not re-signed"}]}`
	api := clitest.NewAdminAPI(t, map[string]string{"GET " + shopSources + "/src_1": source})
	_, stderr, _ := program.Run(t, api.Env(), "source", "show", "src_1", "--tenant", "shop")
	assert.Contains(t, "stderr", stderr, "warning: billing: attempts are not re-signed")
}
