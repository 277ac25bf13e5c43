package webhook

import (
	"fmt"
	"strings"
	"testing"
)

// retriesSection is the part of PROVIDERS.md about retries.
func retriesSection(t *testing.T) string {
	t.Helper()
	var page strings.Builder
	page.WriteString(`
## Who sends again

If Syllecta refuses an event, for example with 429 or 507, the event is lost unless its provider sends it again. An event that gets 503 or no response may be
lost in the same way. Providers change their schedules, so check your provider's documentation before you rely on this table.

| Provider | Sends a refused event again |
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
