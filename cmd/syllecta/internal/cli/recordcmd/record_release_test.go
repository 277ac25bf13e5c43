package recordcmd

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	releasePeriod = " --since 2026-11-23 --until 2026-11-24"
	listedA       = `{"key":"a","fence":7,"leaseEndsAt":"2026-11-23T10:00:00.000Z"}`
	listedB       = `{"key":"b","fence":8,"leaseEndsAt":"2026-11-23T10:00:01.000Z"}`
)

func TestRecordRelease(t *testing.T) {
	t.Parallel()
	const tenant = "/v1/admin/tenants/shop"
	list := func(cursor, scope string) string {
		return "GET " + tenant + "/records?" + cursor + "limit=1000&scope=" + scope + "&since=2026-11-23&state=lapsed&until=2026-11-24"
	}
	first := list("", "s")
	second := list("cursor=c&", "s")
	release := "POST " + tenant + `/releases {"scope":"s","locks":[` + listedA + "," + listedB + "]}"
	answers := map[string]string{
		first:                          `{"records":[` + listedA + `],"cursor":"c"}`,
		second:                         `{"records":[` + listedB + `]}`,
		list("", "typo"):               `{"records":[]}`,
		"POST " + tenant + "/releases": `{"ok":true,"released":1}`,
	}
	const noPeriod = "specify the period with both --since and --until, such as --since 1h --until now"
	for _, c := range []clitest.Case{
		{"s --yes" + releasePeriod, []string{first, second, release},
			"released 1 lapsed lock; the next caller of each key will do the work again\n" +
				"skipped 1 lock: completed, renewed, taken over or already gone\n", "", cli.ExitOK},
		{"s --dry-run --yes" + releasePeriod, []string{first, second},
			"would release 2 lapsed locks acquired from 2026-11-23 to 2026-11-24, such as:\n  a\n  b\n", "", cli.ExitOK},
		{"s" + releasePeriod, []string{first, second}, "",
			"2 lapsed locks would be released; there is no terminal for the confirmation prompt, so add --yes to confirm", cli.ExitUsage},
		{"typo" + releasePeriod, []string{list("", "typo")},
			`nothing to release: the scope "typo" has no lapsed locks acquired from 2026-11-23 to 2026-11-24` + "\n",
			"note: to see the lapsed locks of all scopes, run: syllecta record list --tenant shop", cli.ExitOK},
		{"s --yes --since 1h", nil, "", noPeriod, cli.ExitUsage},
		{"s --yes --until now", nil, "", noPeriod, cli.ExitUsage},
		{"s --yes --since= --until now", nil, "", noPeriod, cli.ExitUsage},
	} {
		c.Args = "record release " + c.Args + " --tenant shop"
		program.Check(t, c, answers)
	}
}

func TestRecordReleaseSaysWhyItStopped(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			io.WriteString(w, `{"records":[`+listedA+`]}`)
			return
		}
		w.WriteHeader(http.StatusConflict)
		io.WriteString(w, clitest.Problem(http.StatusConflict, "upgrade_pending"))
	})
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": clitest.APIKey}
	_, errText, code := program.Run(t, env, strings.Fields("record release s --yes"+releasePeriod)...)
	assert.NotEqual(t, "exit code", code, cli.ExitOK)
	assert.Contains(t, "the error", errText, "stopped after 0 of 1 lapsed lock",
		"check the nodes' versions with: syllecta cluster status; run the command again")
}

// A listing without a scope has the locks of all scopes.
func TestRecordReleaseRejectsAnEmptyScope(t *testing.T) {
	t.Parallel()
	api := clitest.NewAdminAPI(t, nil)
	_, errText, code := program.Run(t, api.Env(), append(strings.Fields("record release --tenant shop --yes"+releasePeriod), "")...)
	assert.Equal(t, "exit code", code, cli.ExitUsage)
	assert.Contains(t, "error", errText, "SCOPE must not be empty")
	assert.Equal(t, "requests", len(api.Tokens), 0)
}

func TestRecordReleaseCountsAnewAfterAChangeOfLeader(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		changes int64
		want    string
	}{{maxListingRestarts, "would release 2 lapsed locks"}, {maxListingRestarts + 1, "nothing was released"}} {
		var cursors atomic.Int64
		node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !r.URL.Query().Has("cursor"):
				io.WriteString(w, `{"records":[`+listedA+`],"cursor":"c"}`)
			case cursors.Add(1) <= c.changes:
				w.WriteHeader(http.StatusBadRequest)
				io.WriteString(w, clitest.Problem(http.StatusBadRequest, "invalid_field"))
			default:
				io.WriteString(w, `{"records":[`+listedB+`]}`)
			}
		})
		env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_API_KEY": clitest.APIKey}
		out, errText, _ := program.Run(t, env, strings.Fields("record release s --dry-run"+releasePeriod)...)
		assert.Contains(t, "output", out+errText, c.want)
	}
}
