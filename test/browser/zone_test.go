package browser

import "testing"

// TestFilterNamesTheZoneOfItsList covers a zone that the node learns only after it has sent the page.
func TestFilterNamesTheZoneOfItsList(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	b.open(d.Nodes[0].URL + "/backoffice/t/demo/events?from=2026-01-01")
	b.await(`remember('zone', 'Pacific/Guam'), true`)
	b.see("Received since 1 Jan 2026 00:00 ChST.")
	b.click("Since 1 Jan")
	b.see("From (ChST)")
}
