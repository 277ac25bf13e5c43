package recordcmd

import (
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
)

func TestBlockedKeys(t *testing.T) {
	t.Parallel()
	const (
		list    = "GET /v1/admin/tenants/shop/records?"
		first   = list + "limit=100&state=lapsed&waitsFor=person"
		second  = list + "cursor=a&limit=99&state=lapsed&waitsFor=person"
		since   = list + "limit=100&since=2026-11-29&state=lapsed&waitsFor=person"
		all     = list + "limit=100&state=any"
		older   = list + "limit=100&scope=old&state=lapsed&waitsFor=person"
		show    = "GET /v1/admin/tenants/shop/record?key=a&scope=s"
		blocked = `{"scope":"s","key":"a","state":"lapsed","waitsFor":"person"}`
		header  = "SCOPE  KEY  STATE   FENCE  LOCKED  LEASE EXPIRES  OWNER  WAITS FOR\n"
		rowA    = "s      a    lapsed                                       person\n"
		rowB    = "s      b    lapsed                                       person\n"

		steps      = " blocked; for the next steps, run: syllecta manual tasks/records.md"
		onlyLapsed = "--waits-for lists only lapsed locks; remove --state and --status"
		ignored    = "the cluster ignores --waits-for, which needs release 0.18.0 on all nodes and feature level 18; " +
			"list all lapsed locks without this flag"
	)
	responses := map[string]string{
		first:  `{"records":[` + blocked + `],"cursor":"a"}`,
		second: `{"records":[{"scope":"s","key":"b","state":"lapsed","waitsFor":"person"}]}`,
		since:  `{"records":[` + blocked + `],"searched":1}`,
		all:    `{"records":[` + blocked + `,{"scope":"s","key":"c","state":"lapsed","waitsFor":"retry"}]}`,
		older:  `{"records":[{"scope":"old","key":"harmless","state":"lapsed"}]}`,
		show:   `{"state":"lapsed","waitsFor":"person"}`,
	}
	for _, c := range []clitest.Case{
		{"list --waits-for person", []string{first, second}, header + rowA + rowB, "note: 2 listed keys are" + steps, cli.ExitOK},
		{"list --waits-for person --since 2026-11-29", []string{since}, header + rowA, "note: 1 listed key is" + steps, cli.ExitOK},
		{"list --state any", []string{all}, "SCOPE  KEY  STATE   LOCKED OR SAVED  OWNER  FENCE  NOTE\n" +
			"s      a    lapsed                                 blocked\ns      c    lapsed\n", "", cli.ExitOK},
		{"show s a", []string{show}, "FIELD      VALUE\nstate      lapsed\n" +
			"waits for  person (blocked until you complete or delete the record, a caller reconciles, or it expires)\n", "", cli.ExitOK},
		{"list --waits-for person --scope old", []string{older}, "", ignored, cli.ExitFailure},
		{"list --waits-for person --scope old --json", []string{older}, "", ignored, cli.ExitFailure},
		{"list --waits-for=", nil, "", `--waits-for: invalid value ""; it must be person, reconcile, expiry or retry`, cli.ExitUsage},
		{"list --waits-for person --state locked", nil, "", onlyLapsed, cli.ExitUsage},
		{"list --waits-for person --status 402", nil, "", onlyLapsed, cli.ExitUsage},
	} {
		c.Args = "record " + c.Args + " --tenant shop"
		program.Check(t, c, responses)
	}
}
