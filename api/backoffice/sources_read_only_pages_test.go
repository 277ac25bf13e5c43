package backoffice_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
)

// sourceControl matches a form or a link to a question that would change a source or its events.
var sourceControl = regexp.MustCompile(`hx-target="body"[^>]*>[^<]*|/sources/new|<button[^>]*>(Enable|Disable|Send|Retry)`)

func TestReaderOfSourcesSeesNoControlsAndNoTokens(t *testing.T) {
	t.Parallel()
	const source, page = "/v1/sources/src_stripe_default", apitest.SourcePages + "/src_stripe_default"
	g := apitest.NewGateway(t, nil)
	apitest.Ask[types.Source](t, g, "PATCH", source, `{"callbackUrl":"https://shop.example/TOKEN","raw":true,"headers":{"X-Key":"a"}}`)
	key := apitest.Ask[types.Key](t, g, "POST", "/v1/keys", `{"name":"support","scopes":["webhooks:read","events:read"]}`)
	reader := apitest.SignedIn(t, g.Server, key.Secret)
	writer := apitest.SignedIn(t, g.Server, g.Key)

	check := func(path string) {
		t.Helper()
		if !sourceControl.MatchString(writer.Send("GET", path, nil).Body.String()) {
			t.Errorf("%s shows no control to a key with webhooks:write", path)
		}
		shown := reader.Send("GET", path, nil)
		reader.Want(shown, 200, "stripe")
		if control := sourceControl.FindString(shown.Body.String()); control != "" {
			t.Errorf("%s shows the control %s", path, control)
		}
		if strings.Contains(shown.Body.String(), "TOKEN") {
			t.Errorf("%s shows the path of a URL", path)
		}
	}
	check(apitest.SourcePages)
	check(page)
	apitest.Ask[types.Destination](t, g, "POST", source+"/destinations", `{"name":"billing","callbackUrl":"https://billing.example/TOKEN"}`)
	check(page)
	check(page + "/destinations/billing")
	reader.Want(reader.Send("POST", page+"/off", nil), 403, "webhooks:write")
}

// The API shows sources to both lesser scopes. A page must not present the part that a listener sees as the whole source, and must not
// ask for a secret in a form that the visitor cannot submit.
func TestPagesOfSourcesNameTheMissingScope(t *testing.T) {
	t.Parallel()
	const page = apitest.SourcePages + "/src_stripe_default"
	g := apitest.NewGateway(t, nil)
	for _, tc := range []struct{ has, path, needs string }{
		{"webhooks:listen", apitest.SourcePages, "webhooks:read"},
		{"webhooks:listen", page, "webhooks:read"},
		{"webhooks:read", apitest.SourcePages + "/new?provider=stripe", "webhooks:write"},
		{"webhooks:read", page + "/add-secret", "webhooks:write"},
	} {
		key := apitest.Ask[types.Key](t, g, "POST", "/v1/keys", `{"name":"person","scopes":["`+tc.has+`"]}`)
		shown := apitest.SignedIn(t, g.Server, key.Secret).Send("GET", tc.path, nil)
		if shown.Code != 403 || !strings.Contains(shown.Body.String(), tc.needs) {
			t.Errorf("%s with %s: got %d, want 403 and the name of %s", tc.path, tc.has, shown.Code, tc.needs)
		}
	}
}
