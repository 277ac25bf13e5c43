package main

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/assert"
)

// destinationSetting is a value of a setting other than the default, as users give and see it in each part of the product.
type destinationSetting struct {
	value string // as JSON

	// shown is the field of a response and its JSON, if they differ from those of the request.
	shown [2]string

	command string // the subcommand of "source destination" with its flags
	printed string // a part of the output of "source destination show"

	form   string // the Backoffice's form, as a path below the destination's page
	inputs string // the inputs that the form sends, as a query
	onPage string // a part of the destination's page
}

// destinationSettings has a row for each field of types.DestinationSettings, by the field's name in JSON.
var destinationSettings = map[string]destinationSetting{
	"callbackUrl": {
		value:   `"https://new.example/"`,
		command: "update --callback-url https://new.example/", printed: "https://new.example/",
		form: "destination", inputs: "callbackUrl=https://new.example/", onPage: "https://new.example/",
	},
	"eventTypes": {
		value:   `["payout.*"]`,
		command: "update --event-types payout.*", printed: "payout.*",
		form: "destination", inputs: "callbackUrl=" + firstCallback + "&eventTypes=payout.*", onPage: "payout.*",
	},
	"filter": {
		value:   `{"/region":["north"]}`,
		command: "update --filter /region=north", printed: "/region",
		form: "destination", inputs: "callbackUrl=" + firstCallback + `&filter={"/region":["north"]}`, onPage: "/region",
	},
	"headers": {
		value: `{"X-Region":"north"}`, shown: [2]string{"headerNames", `["X-Region"]`},
		command: "update --header X-Region:north", printed: "X-Region",
		form: "destination", inputs: "callbackUrl=" + firstCallback + "&headers=X-Region:north", onPage: "X-Region",
	},
	"resignSecret": {
		value: `"whsec_ofTheApplication"`, shown: [2]string{"resigns", "true"},
		command: "update --resign-secret-file {secret}", printed: "re-signed for each attempt",
		form: "resign", inputs: "secret=whsec_ofTheApplication", onPage: "re-signed",
	},
	"timeoutSeconds": {
		value:   "47",
		command: "update --timeout 47s", printed: "47 s",
		form: "settings", inputs: "timeout=47s", onPage: "47 s",
	},
	"enabled": {
		value:   "false",
		command: "disable", printed: "disabled",
		form: "off", onPage: "Disabled since",
	},
	"retryDelaysSeconds": {
		value:   "[47]",
		command: "update --retry-delays 47s", printed: "47 s",
		form: "settings", inputs: "retryDelays=47s", onPage: "47 s",
	},
	"maxConcurrency": {
		value:   "87",
		command: "update --max-concurrency 87", printed: " 87\n",
		form: "settings", inputs: "maxConcurrency=87", onPage: "87 at a time",
	},
	"maxPerSecond": {
		value:   "87",
		command: "update --max-per-second 87", printed: " 87\n",
		form: "settings", inputs: "maxPerSecond=87", onPage: "87 per second",
	},
}

const (
	firstCallback = "https://shop.example/"
	settingsFile  = "api/internal/gatewayapi/destination_settings.go"
)

// TestDestinationSettings sets each setting of a destination through each part of the product, and names the code that lacks it.
func TestDestinationSettings(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	defer n.start(n.example, "ready to use")()
	users := newSettingUsers(t, n)

	for field := range reflect.TypeFor[types.DestinationSettings]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			setting, found := destinationSettings[name]
			if !found {
				t.Fatal("the table destinationSettings lacks a row for this setting")
			}
			c := settingCheck{settingUsers: users, t: t, name: name, destinationSetting: setting}
			if !c.checkTypes(field) {
				return
			}
			c.checkManual()
			if !c.checkAPI() {
				return // every other part goes through the API
			}
			c.checkApply()
			c.checkCommandLine()
			c.checkBackoffice()
		})
	}
}

// settingUsers are the API client, the command line and the browser of one node's admin.
type settingUsers struct {
	api     *client.Client
	env     map[string]string
	browser *http.Client
	pages   string // the URL of the Backoffice's sources
	sources int    // how many the test has created
}

func newSettingUsers(t *testing.T, n *oneNode) *settingUsers {
	token := n.read("secrets/admin-token")
	admin, err := client.New(client.WithServers(n.url), client.WithAdminToken(token))
	n.check(err)

	jar, err := cookiejar.New(nil)
	n.check(err)
	users := &settingUsers{
		api:     admin.ForTenant("default"),
		env:     map[string]string{"SYLLECTA_SERVER": n.url, "SYLLECTA_ADMIN_TOKEN": token},
		browser: &http.Client{Jar: jar},
		pages:   n.url + "/backoffice/t/default/sources/",
	}
	resp, err := users.browser.PostForm(n.url+"/backoffice/sign-in", url.Values{"key": {token}})
	pageOf(t, resp, err)
	return users
}

func pageOf(t *testing.T, resp *http.Response, err error) string {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: status %d, want 200:\n%s", resp.Request.URL, resp.StatusCode, body)
	}
	return strings.ReplaceAll(html.UnescapeString(string(body)), "\u00a0", " ")
}

// settingCheck checks one setting.
type settingCheck struct {
	*settingUsers
	destinationSetting
	t    *testing.T
	name string
}

// newSource creates a source with the further destination crm. Both destinations have the default settings.
func (c *settingCheck) newSource() *types.Source {
	c.sources++
	source, err := c.api.CreateSource(c.t.Context(), types.NewSource{
		Provider:       "stripe",
		Name:           fmt.Sprint("s", c.sources),
		SourceSettings: types.SourceSettings{CallbackURL: new(firstCallback), Raw: new(true)},
	})
	assert.Must(c.t, err)
	_, err = c.api.CreateDestination(c.t.Context(), source.ID, types.NewDestination{
		Name:                "crm",
		DestinationSettings: types.DestinationSettings{CallbackURL: new(firstCallback)},
	})
	assert.Must(c.t, err)
	return source
}

// setIn sets the setting in the struct of a request.
func (c *settingCheck) setIn(request any) {
	assert.Must(c.t, json.Unmarshal(fmt.Appendf(nil, "{%q:%s}", c.name, c.value), request))
}

// shownAs returns the field of a response that shows the setting, and the JSON that the field must have.
func (c *settingCheck) shownAs() (field, want string) {
	if c.shown[0] != "" {
		return c.shown[0], c.shown[1]
	}
	return c.name, c.value
}

// wantShown checks that a source or a destination has the setting. code names the code that is at fault otherwise.
func (c *settingCheck) wantShown(response any, code string) bool {
	c.t.Helper()
	text, err := json.Marshal(response)
	assert.Must(c.t, err)
	var fields map[string]json.RawMessage
	assert.Must(c.t, json.Unmarshal(text, &fields))

	field, want := c.shownAs()
	got := string(fields[field])
	if got != want {
		c.t.Errorf("%s = %q, want %q: see %s", field, got, want, code)
	}
	return got == want
}

// wantStored is wantShown for the destination crm of a source.
func (c *settingCheck) wantStored(source *types.Source, code string) bool {
	c.t.Helper()
	destination, err := c.api.Destination(c.t.Context(), source.ID, "crm")
	assert.Must(c.t, err)
	return c.wantShown(destination, code)
}

func (c *settingCheck) checkTypes(field reflect.StructField) bool {
	ofSource, _ := reflect.TypeFor[types.SourceSettings]().FieldByName(field.Name)
	if ofSource.Type != field.Type || ofSource.Tag != field.Tag {
		c.t.Errorf("types.SourceSettings has %s as %v `%s`, want %v `%s`", field.Name, ofSource.Type, ofSource.Tag, field.Type, field.Tag)
	}

	shown, _ := c.shownAs()
	for _, response := range []reflect.Type{reflect.TypeFor[types.Source](), reflect.TypeFor[types.Destination]()} {
		if !hasJSONField(response, shown) {
			c.t.Errorf("%v lacks the field %s", response, shown)
		}
	}
	return !c.t.Failed()
}

func hasJSONField(object reflect.Type, want string) bool {
	for field := range object.Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name == want {
			return true
		}
	}
	return false
}

func (c *settingCheck) checkManual() {
	page, err := os.ReadFile("../../docs/tasks/tenants-as-code.md")
	assert.Must(c.t, err)
	_, row, _ := strings.Cut(string(page), "| `[[tenants.sources.destinations]]`")
	row, _, _ = strings.Cut(row, "\n")
	if !strings.Contains(row, "`"+c.name+"`") {
		c.t.Errorf("docs/tasks/tenants-as-code.md lacks %s among the fields of a destination", c.name)
	}
}

func (c *settingCheck) checkAPI() bool {
	const code = "applySettings and destinationOf in " + settingsFile + ", and the encoding in fsm/source.go"
	ctx := c.t.Context()
	source := c.newSource()

	var ofDestination types.DestinationChange
	c.setIn(&ofDestination)
	_, err := c.api.UpdateDestination(ctx, source.ID, "crm", ofDestination)
	assert.Must(c.t, err)
	if !c.wantStored(source, code) {
		return false
	}

	// A new node records its own membership in the background, so the newest entry of the whole log may be that one.
	audit, err := c.api.AuditLog(ctx, types.AuditQuery{Tenant: "default", Order: "desc", Limit: 1})
	assert.Must(c.t, err)
	if entry := audit.Entries[0]; len(entry.Changes) == 0 || !strings.HasSuffix(entry.Action, ".update") {
		c.t.Errorf("the newest audit entry is %+v, want an update with a change: see sourceFields in fsm/source_audit.go", entry)
	}

	var ofSource types.SourceChange
	c.setIn(&ofSource)
	changed, err := c.api.UpdateSource(ctx, source.ID, ofSource)
	assert.Must(c.t, err)
	return c.wantShown(changed, code)
}

func (c *settingCheck) checkApply() {
	source := c.newSource()
	setup := &types.DestinationSetup{Provider: source.Provider, Source: source.Name, Name: "crm"}
	c.setIn(setup)
	_, err := c.api.SetUp(c.t.Context(), types.Setup{Tenant: "default", Destination: setup})
	assert.Must(c.t, err)
	c.wantStored(source, "settingsOf in "+settingsFile)
}

func (c *settingCheck) checkCommandLine() {
	const folder = "cmd/syllecta/internal/cli/gatewaycmd/"
	source := c.newSource()
	run := func(command string) string {
		out, errText, code := program.Run(c.t, c.env, strings.Fields("source destination "+command+" "+source.ID+" crm --tenant default")...)
		if code != cli.ExitOK {
			c.t.Errorf("%s: exit code %d, want 0: %ssee the flags in %ssource.go", command, code, errText, folder)
		}
		return out
	}

	secretFile := filepath.Join(c.t.TempDir(), "secret")
	assert.Must(c.t, os.WriteFile(secretFile, []byte("whsec_ofTheApplication\n"), 0o600))
	run(strings.ReplaceAll(c.command, "{secret}", secretFile))
	if !c.wantStored(source, "the flags in "+folder+"source.go") {
		return
	}
	if out := run("show"); !strings.Contains(out, c.printed) {
		c.t.Errorf("the output lacks %q: see attemptLines in %ssource_print.go\n%s", c.printed, folder, out)
	}
}

func (c *settingCheck) checkBackoffice() {
	const forms = "the forms in api/backoffice/source_actions.go"
	source := c.newSource()
	page := c.pages + source.ID + "/destinations/crm"
	inputs, err := url.ParseQuery(c.inputs)
	assert.Must(c.t, err)

	resp, err := c.browser.Get(page + "/" + c.form)
	form := pageOf(c.t, resp, err)
	for name := range inputs {
		if !strings.Contains(form, `name="`+name+`"`) {
			c.t.Errorf("the form %s lacks the input %s: see %s", c.form, name, forms)
		}
	}

	_, rest, _ := strings.Cut(form, `name="shown" value="`)
	digest, _, _ := strings.Cut(rest, `"`)
	inputs.Set("shown", digest)
	resp, err = c.browser.PostForm(page+"/"+c.form, inputs)
	pageOf(c.t, resp, err)
	if !c.wantStored(source, forms) {
		return
	}

	resp, err = c.browser.Get(page)
	if !strings.Contains(pageOf(c.t, resp, err), c.onPage) {
		c.t.Errorf("the destination's page lacks %q: see api/backoffice/templates/sources.html", c.onPage)
	}
}
