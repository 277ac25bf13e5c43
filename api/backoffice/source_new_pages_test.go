package backoffice_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/listeners"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	newSourcePage = apitest.SourcePages + "/new?provider="
	nameField     = `<input id="name"`
	webhookURL    = `<code>(http://node.example:4000/v1/t/demo/webhooks/.*?)</code>`
)

// TestShownURLCannotChange checks that no page has both a webhook URL and a field for the name, which is part of that URL.
func TestShownURLCannotChange(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Key)
	for _, p := range webhook.Providers() {
		page := b.Send("GET", newSourcePage+p.Name, nil).Body.String()
		assert.Equal(t, p.Name+" shows the URL", strings.Contains(page, "/v1/t/demo/webhooks/"), p.AddressFirst)
		assert.Equal(t, p.Name+" has a field for the name", strings.Contains(page, nameField), !p.AddressFirst)
	}
}

// TestSourceGetsTheShownURL uses Square, whose signature covers the URL.
func TestSourceGetsTheShownURL(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	b := apitest.SignedIn(t, s, key)
	for i, c := range []struct{ query, ending string }{
		{"", "/square"},
		{"", "/square?source=account-2"},
		{"&name=+eu", "/square?source=eu"},
	} {
		page := b.Send("GET", newSourcePage+"square"+c.query, nil)
		shown := capture(t, webhookURL, page.Body)
		assert.Equal(t, "the URL on the form", shown, "http://node.example:4000/v1/t/demo/webhooks"+c.ending)

		form := apitest.HiddenFields(page)
		form.Set("secret", "x")
		form.Set("maxPerSecond", "many")
		rejected := b.Send("POST", newSourcePage+"square", form)
		b.Want(rejected, 400)
		assert.Equal(t, "the URL on the rejected form", capture(t, webhookURL, rejected.Body), shown)

		form = apitest.HiddenFields(rejected)
		form.Set("secret", "x")
		added := b.Send("POST", newSourcePage+"square", form)
		b.Want(added, 200, "Copy the signing secret now")
		assert.Equal(t, "the URL of the new source", capture(t, webhookURL, added.Body), shown)
		assert.Equal(t, "sources", len(n.Directory().Sources(1)), i+1)
		stored := apitest.Call(t, s, "GET", apitest.SourcesPath, "", apitest.AsTenant(key))
		b.Want(stored, 200, `"notificationUrl":"`+shown+`"`)
	}
}

func TestNameOfNewSourceIsCheckedBeforeItsURLIsShown(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil) // has the default source of Stripe
	b := apitest.SignedIn(t, g.Server, g.Key)
	longest := strings.Repeat("a", fsm.MaxSlugBytes)
	b.Want(b.Send("GET", newSourcePage+"stripe&name="+longest, nil), 200, "/stripe?source="+longest)
	b.Want(b.Send("GET", newSourcePage+"stripe", nil), 200, `?provider=stripe&amp;rename=account-2"`)
	for _, c := range []struct {
		query  string
		status int
		says   string
	}{
		{"&rename=account-2", 200, `value="account-2"`},
		{"&name=default", 400, "Stripe already has a source named default"},
		{"&name=", 400, "Stripe already has a source named default"},
		{"&name=" + url.QueryEscape("EU shop"), 400, "from a-z, 0-9 and -"},
		{"&name=" + longest + "a", 400, "Name must have at most"},
	} {
		w := b.Send("GET", newSourcePage+"stripe"+c.query, nil)
		b.Want(w, c.status, c.says, nameField, "replace it with the new one")
		assert.Equal(t, c.query+" shows a URL", strings.Contains(w.Body.String(), "/v1/t/demo/webhooks/"), false)
		assert.Equal(t, c.query+" asks for the secret", strings.Contains(w.Body.String(), `name="secret"`), false)
	}
}

func TestNewSourceForListeners(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, func(c *api.Config) { c.Listeners = new(listeners.Hub) })
	b := apitest.SignedIn(t, g.Server, g.Key)
	form := b.Send("GET", newSourcePage+"github", nil)
	assert.Equal(t, "a browser accepts only a URL", strings.Contains(form.Body.String(), `type="url"`), false)

	b.Submit(newSourcePage+"github", "secret=x&callbackUrl=listener", 200, "syllecta listen github --destination default --to ")
	assert.Equal(t, "test events that wait for a listener", len(g.Events()), 0)
}

func TestEventTypesWithSpaces(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Key)
	const source = "/src_stripe_default"
	const dialog = apitest.SourcePages + source + "/destination"
	stored := func() string {
		return strings.Join(apitest.Ask[types.Source](t, g, "GET", apitest.SourcesPath+source, "").EventTypes, "|")
	}

	const form = "callbackUrl=https://shop.example/&filter=&eventTypes="
	b.Submit(dialog, form+"invoice.* refund.*", 400, "Event types: a pattern contains a space or a semicolon; separate patterns with commas")
	b.Submit(apitest.SourcePages+source+"/add-destination", "name=b&"+form+"invoice.* refund.*", 400, "a pattern contains a space")
	assert.Equal(t, "patterns after the error", stored(), "")

	b.Submit(dialog, form+`"Order Created", refund.*`, 200)
	assert.Equal(t, "patterns", stored(), "Order Created|refund.*")
	b.Submit(dialog, fillForm(b, dialog, ""), 200)
	assert.Equal(t, "patterns after saving the dialog unchanged", stored(), "Order Created|refund.*")
}

func TestErrorsInOptions(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	b := apitest.SignedIn(t, g.Server, g.Key)
	const settings = apitest.SourcePages + "/src_stripe_default/settings"
	b.Submit(settings, fillForm(b, settings, `options={"toleranceSeconds":"60"}`), 400, "Options: &#34;toleranceSeconds&#34; is not an integer.")
	b.Submit(settings, fillForm(b, settings, `options={toleranceSeconds:60}`), 400, "Options: it is not valid JSON at character 2")

	// The names in the JSON are not replaced with the labels of similar fields.
	b.Submit(newSourcePage+"generic", `secret=x&options={"hmac":{"header":1}}`, 400, "Options: &#34;hmac.header&#34; is not a string.")
	b.Submit(newSourcePage+"generic", `secret=x&options={"colour":1}`, 400, "Options: &#34;colour&#34; is not a known field", "&#34;webhookId&#34;")
}
