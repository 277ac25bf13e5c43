package webhook

import (
	"fmt"
	"strings"
	"testing"
)

// retriesSection is the part of webhooks/providers.md about retries.
func retriesSection(t *testing.T) string {
	t.Helper()
	var page strings.Builder
	page.WriteString(`
## Provider retries

If Syllecta rejects a webhook, for example with 429 or 507, the event is lost unless the provider retries. The same can happen if Syllecta returns 503 or
does not respond. Providers change their retry schedules, so check your provider's documentation before you rely on this table.

| Provider | Retries a rejected webhook |
|---|---|
`)
	for _, p := range Providers() {
		if p.Retries == "" {
			t.Errorf("the row of %s lacks Retries", p.Name)
		}
		fmt.Fprintf(&page, "| %s | %s |\n", p.Title, p.Retries)
	}
	return page.String()
}
