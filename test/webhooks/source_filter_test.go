package webhooks

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// The source commands take `stripe` or `stripe/eu`, but the events commands take the provider and the name separately.
func TestEventsCommandsNameTheFlagsOfASource(t *testing.T) {
	t.Parallel()
	g := newGuideReader(t)
	g.writeFile(t, "secret", "whsec_example")
	for _, source := range []string{"stripe --name eu", "stripe", "github --name ci"} {
		g.run(t, "syllecta source create "+source+" --tenant shop --secret-file secret --callback-url https://shop.example/hooks")
	}
	g.run(t, "syllecta source test stripe --tenant shop")
	id := regexp.MustCompile(`src_\w+`).FindString(g.run(t, "syllecta source show stripe/eu --tenant shop --json"))

	const useDefault = "use --provider stripe --source default"
	const useEU = "use --provider stripe --source eu"
	for _, c := range []struct{ command, want string }{
		{"replay --source stripe", useDefault},
		{"replay --source stripe --to-destination default", useDefault},
		{"ignore --source Stripe --provider stripe", useDefault},
		{"erase --source stripe --yes", useDefault},
		{"search text --source stripe/default", useDefault},
		{"list --source stripe/eu", useEU},
		{"list --provider stripe/eu", useEU},
		{"list --source " + id, useEU},
		{"list --source github", "use --provider github\n"},
		{"replay --source stripe/us", `the tenant has no source "stripe/us"`},
		{"replay --source shopify", `the tenant has no source "shopify"`},
	} {
		var got string
		testcluster.Eventually(t, "the rate limit allows the command", func() bool {
			got = g.run(t, "syllecta events "+c.command+" --tenant shop 2>&1 || true")
			return !strings.Contains(got, "rate_limited")
		})
		if !strings.Contains(got, c.want) {
			t.Errorf("events %s: got %q, want it to contain %q", c.command, got, c.want)
		}
	}
	if g.events(t, "default")[0].Erased {
		t.Error("--source stripe has erased an event of the source named default")
	}
}
