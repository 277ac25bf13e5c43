package gatewaycmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// readSourceFlags reads arguments as the commands for sources, destinations and listeners do.
func readSourceFlags(t *testing.T, args ...string) (settings types.SourceSettings, err error) {
	t.Helper()
	var flags sourceFlags
	cmd := new(cobra.Command)
	flags.addTo(cmd)
	assert.Must(t, cmd.ParseFlags(args))
	err = flags.read(nil, cmd, &settings)
	return settings, err
}

func TestEventTypesWithSpaces(t *testing.T) {
	t.Parallel()
	settings, err := readSourceFlags(t, `--event-types="Order Created", invoice.*`, "--event-types=refund.*")
	assert.Must(t, err)
	assert.Equal(t, "patterns", strings.Join(settings.EventTypes, "|"), "Order Created|invoice.*|refund.*")
}

func TestErrorsInSourceFlags(t *testing.T) {
	t.Parallel()
	for arg, want := range map[string]string{
		"--event-types=invoice.* refund.*":    "--event-types: a pattern contains a space or a semicolon; separate patterns with commas",
		`--options={"toleranceSeconds":"60"}`: `--options: "toleranceSeconds" is not an integer`,
		`--options={"toleranceSecond":60}`:    `--options: "toleranceSecond" is not a known field; use "toleranceSeconds"`,
		`--options={toleranceSeconds:60}`:     "--options: it is not valid JSON at character 2",
	} {
		if _, err := readSourceFlags(t, arg); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", arg, err, want)
		}
	}
}
