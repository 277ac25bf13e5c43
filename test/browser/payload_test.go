package browser

import (
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

const xmlBody = `
<?xml version="1.0" encoding="UTF-8"?>
<notification>
  <kind type="string">subscription_charged_successfully</kind>

  <note></pre><img src="x"><b>bold</b></note>
</notification>
`

// addXMLEvent sends xmlBody with CRLF to a new source, and returns the event's ID.
func addXMLEvent(t *testing.T, d *dev) string {
	source := assert.MustGet(d.demo.CreateSource(t.Context(), types.NewSource{
		Provider: "generic", Secrets: []string{"a secret"},
		SourceSettings: types.SourceSettings{CallbackURL: new("listener"), Options: &types.SourceOptions{Token: &types.Token{Header: "X-Key"}}},
	}))
	body := strings.NewReader(strings.ReplaceAll(xmlBody, "\n", "\r\n"))
	r := assert.MustGet(http.NewRequestWithContext(t.Context(), "POST", d.Nodes[0].URL+source.IngressPath, body))
	r.Header.Set("Content-Type", "application/xml")
	r.Header.Set("X-Key", "a secret")
	assert.MustGet(http.DefaultClient.Do(r)).Body.Close()
	return assert.MustGet(d.demo.Events(t.Context(), types.EventQuery{})).Events[0].EventID
}

func TestXMLPayloadIsText(t *testing.T) {
	t.Parallel()
	b := openTab(t, true)
	d := startDev(t)
	b.signIn(d)
	b.open(d.Nodes[0].URL + "/backoffice/t/demo/events?event=" + addXMLEvent(t, d))
	b.checkPage("xml-payload", "Payload")
	b.await(`getSelection().selectAllChildren($('pre.json')), true`)
	b.edit("copy")
	assert.Equal(t, "the copied payload", strings.TrimSpace(b.paste()), strings.TrimSpace(xmlBody))
	assert.Equal(t, "its text, with the empty first line", assert.MustGet(evaluate[string](b, `$('pre.json').textContent`)), xmlBody)
	assert.Equal(t, "its elements", assert.MustGet(evaluate[int](b, `$('pre.json').childElementCount`)), 0)
}
