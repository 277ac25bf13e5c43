package gatewaycmd

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func TestRefusingSourceInWords(t *testing.T) {
	t.Parallel()
	at := types.Time{Time: time.Date(2026, time.November, 23, 10, 1, 0, 0, time.UTC)}
	source := types.Source{Provider: "stripe", Name: "eu", Enabled: true, Intake: types.SourceIntake{
		Refusing: &types.Refusal{FirstAt: at, Count: 31}, PayloadMismatches: 2,
		Refusals: []types.Refusal{{Text: "the signature matches no secret", Count: 31, LastAt: at}},
	}}
	var out bytes.Buffer
	term := &cli.Terminal{Out: &out}
	if err := printSource(cli.NewTenantFlags(term), &source); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"enabled, refusing", "31, last at 2026-11-23T10:01:00.000Z: the signature matches no secret", "for 2 events",
		"--status payload_mismatch --provider stripe --source eu",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, &out)
		}
	}
}
