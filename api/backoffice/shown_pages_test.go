package backoffice_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// office is a gateway whose admin has the Backoffice open, while a colleague uses the API.
type office struct {
	*apitest.Gateway
	t *testing.T
	b *apitest.Browser
}

func newOffice(t *testing.T) *office {
	g, _ := withDestinations(t)
	return &office{Gateway: g, t: t, b: apitest.SignedIn(t, g.Server, fakenode.AdminToken)}
}

// pass lets time pass, also in the log.
func (o *office) pass(d time.Duration) {
	o.Node.Advance(d)
	o.Node.Apply()
}

// call sends requests such as `PUT /v1/record {…}`, a second apart. Each must succeed.
func (o *office) call(requests ...string) {
	o.t.Helper()
	for _, request := range requests {
		o.pass(time.Second)
		method, rest, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(rest, " ")
		credentials := apitest.AsTenant(o.Key)
		if strings.HasPrefix(path, "/v1/admin/") {
			credentials = apitest.AsAdmin
		}
		if w := apitest.Call(o.t, o.Server, method, path, body, credentials); w.Code/100 != 2 {
			o.t.Fatalf("%s: %d %s", request, w.Code, w.Body)
		}
	}
}

// ask opens a question, and returns its hidden fields.
func (o *office) ask(path string) url.Values {
	o.t.Helper()
	w := o.b.Send("GET", path, nil)
	o.b.Want(w, 200)
	return apitest.HiddenFields(w)
}

// confirm posts a form, and reports whether that has changed anything. The audit log has all changes that the admin makes.
func (o *office) confirm(path string, form url.Values) (w *httptest.ResponseRecorder, changed bool) {
	o.t.Helper()
	o.pass(time.Second)
	_, before := o.Node.AuditLog(0, 1)
	w = o.b.Send("POST", path, form)
	_, after := o.Node.AuditLog(0, 1)
	return w, after != before
}

const (
	recordOfK    = apitest.DemoPage + "/record?scope=s&key=k"
	recordAction = apitest.DemoPage + "/records"

	claimByA    = `POST /v1/record {"scope":"s","key":"k","owner":"worker-a","lockMs":10000}`
	claimByB    = `POST /v1/record {"scope":"s","key":"k","owner":"worker-b","lockMs":10000}`
	saveResult  = `PUT /v1/record {"scope":"s","key":"k","body":1}`
	dropRecord  = `DELETE /v1/record?scope=s&key=k`
	leaseLapses = 11 * time.Second
)

func TestRecordDialogsActOnlyOnWhatTheyShowed(t *testing.T) {
	t.Parallel()
	const (
		otherHolder = "That holder no longer holds the lock. Nothing was changed."
		otherResult = "Another result has been saved for this key. Nothing was changed."
	)
	lock := func(o *office) { o.call(claimByA) }
	lapse := func(o *office) { o.call(claimByA); o.pass(leaseLapses) }
	lapseAgain := func(o *office) { o.call(claimByB); o.pass(leaseLapses) }
	for name, c := range map[string]struct {
		do             string
		begin, replace func(*office)
		want           string
	}{
		"a lock is taken over": {"unlock", lock, func(o *office) { o.pass(leaseLapses); o.call(claimByB) }, otherHolder},
		"its owner locks anew": {"unlock", lock, func(o *office) { o.call(dropRecord, claimByA) }, otherHolder},
		"a retry lapses, too":  {"retry", lapse, lapseAgain, otherHolder},
		"done after a retry":   {"done", lapse, lapseAgain, otherHolder},
		"another holder saves": {"forget",
			func(o *office) { o.call(claimByA, saveResult) }, func(o *office) { o.call(dropRecord, claimByB, saveResult) }, otherResult},
		"saved without a lock": {"forget",
			func(o *office) { o.call(saveResult) }, func(o *office) { o.call(dropRecord, saveResult) }, otherResult},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			confirm := func(form url.Values) (*httptest.ResponseRecorder, bool) {
				form.Set("status", "200")
				form.Set("body", "")
				return o.confirm(recordAction, form)
			}
			c.begin(o)
			form := o.ask(recordOfK + "&ask=" + c.do)
			c.replace(o)

			w, changed := confirm(form)
			if changed {
				t.Fatal("the dialog has changed a record that it did not show")
			}
			o.b.Want(w, 200, c.want)
			_, changed = confirm(apitest.HiddenFields(w))
			assert.Equal(t, "changed by the dialog that reports the refusal", changed, false)

			_, changed = confirm(o.ask(recordOfK + "&ask=" + c.do))
			assert.Equal(t, "changed by a new dialog", changed, true)
		})
	}
}

func TestDeleteLockNamesItsHolderAndOutlastsARenewal(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	lock := apitest.Ask[types.ClaimResult](t, o.Gateway, "POST", "/v1/record", `{"scope":"s","key":"k","owner":"worker-a"}`)
	wantText(o.b, recordOfK+"&ask=unlock", fmt.Sprintf("Holder: worker-a, with fence %d.", lock.Fence))
	form := o.ask(recordOfK + "&ask=unlock")
	o.call(`POST /v1/record/renew {"scope":"s","key":"k","token":"` + lock.Token + `"}`)
	_, changed := o.confirm(recordAction, form)
	assert.Equal(t, "deleted", changed, true)
}

func TestInvalidResultKeepsItsHolder(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.call(claimByA)
	o.pass(leaseLapses)
	confirm := func(form url.Values, body string) *httptest.ResponseRecorder {
		form.Set("status", "200")
		form.Set("body", body)
		w, changed := o.confirm(recordAction, form)
		assert.Equal(t, "changed", changed, false)
		return w
	}
	w := confirm(o.ask(recordOfK+"&ask=done"), "{")
	o.b.Want(w, 200, "The body must be valid JSON.", "Holder: worker-a")

	o.call(claimByB)
	o.pass(leaseLapses)
	w = confirm(apitest.HiddenFields(w), "12345")
	o.b.Want(w, 200, "That holder no longer holds the lock.", ">12345</textarea>")
	assert.Equal(t, "the dialog names the new holder", strings.Contains(w.Body.String(), "Holder: worker-b"), false)
}

func TestDeleteRecordNamesNoHolder(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.call(claimByA, saveResult)
	wantText(o.b, recordOfK+"&ask=forget", "Delete the record k?", "!Holder:")
}

// TestOutdatedLinkOffersNoOtherAction: the list still offers "Allow retry" after a retry has taken the lock or saved a result.
func TestOutdatedLinkOffersNoOtherAction(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	for _, step := range []struct {
		request string
		refused []string
	}{
		{claimByA, []string{"retry", "done", "forget"}},
		{saveResult, []string{"retry", "done", "unlock"}},
		{dropRecord, []string{"retry", "done", "forget", "unlock"}},
	} {
		o.call(step.request)
		for _, do := range step.refused {
			w := o.b.Send("GET", recordOfK+"&ask="+do, nil)
			_, dialog, _ := strings.Cut(w.Body.String(), `<dialog id="ask"`)
			dialog, _, _ = strings.Cut(dialog, "</dialog>")
			assert.Contains(t, do+" after "+step.request, dialog, "state has changed to")
			assert.Equal(t, do+" has a button after "+step.request, strings.Contains(dialog, "<button"), false)
			// Pressing Enter in this field would submit the form without a button.
			assert.Equal(t, do+" has a field after "+step.request, strings.Contains(dialog, `name="status"`), false)
		}
	}
}

func TestQuestionsActOnlyOnWhatTheyShowed(t *testing.T) {
	t.Parallel()
	const (
		source     = "/sources/src_stripe_default"
		crm        = source + "/destinations/crm"
		addCRM     = "POST /v1" + source + `/destinations {"name":"crm","callbackUrl":"https://crm.example/"}`
		patch      = "PATCH /v1" + source + " "
		putPlan    = "PUT /v1/admin/plans/gold "
		addShop    = `POST /v1/admin/tenants {"slug":"shop"}`
		changeShop = "PATCH /v1/admin/tenants/shop "
	)
	replaceCRM := []string{"DELETE /v1" + crm, addCRM}
	replaceShop := []string{changeShop + `{"status":"suspended"}`, "DELETE /v1/admin/tenants/shop", addShop}
	for name, c := range map[string]struct {
		path, typed    string
		begin, replace []string
	}{
		"remove a destination":                       {"/t/demo" + crm + "/delete", "name=crm", []string{addCRM}, replaceCRM},
		"disable a destination":                      {"/t/demo" + crm + "/off", "", []string{addCRM}, replaceCRM},
		"change a destination":                       {"/t/demo" + crm + "/destination", "callbackUrl=https://b.example/", []string{addCRM}, replaceCRM},
		"delete a source that has a new destination": {"/t/demo" + source + "/delete", "name=stripe", nil, []string{addCRM}},
		"remove what has become the only secret": {"/t/demo" + source + "/remove-secret?id=sec_0", "",
			[]string{"POST /v1" + source + `/secrets {"secret":"whsec_0123456789abcdef"}`}, []string{"DELETE /v1" + source + "/secrets/NEWEST"}},
		"remove other headers": {"/t/demo" + source + "/remove-headers", "",
			[]string{patch + `{"headers":{"X-Key":"a"}}`}, []string{patch + `{"headers":{"X-Key":"b"}}`}},
		"remove another secret for re-signing": {"/t/demo" + source + "/remove-resign", "",
			[]string{patch + `{"raw":true,"resignSecret":"whsec_0123456789abcdef"}`}, []string{patch + `{"resignSecret":"whsec_fedcba9876543210"}`}},
		"delete a plan": {"/plan/gold/delete", "",
			[]string{putPlan + `{"monthlyClaims":5}`}, []string{"DELETE /v1/admin/plans/gold", putPlan + `{"monthlyClaims":6}`}},
		"move to a plan with other limits": {"/tenant/demo/plan?plan=gold", "",
			[]string{putPlan + `{"monthlyClaims":5}`}, []string{putPlan + `{"eventRetentionDays":40}`}},
		"move another tenant":    {"/tenant/shop/plan?plan=starter", "", []string{addShop}, replaceShop},
		"suspend another tenant": {"/tenant/shop/suspend", "", []string{addShop}, replaceShop},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			path := "/backoffice" + c.path
			fill := func() url.Values {
				form := o.ask(path)
				for name, values := range assert.MustGet(url.ParseQuery(c.typed)) {
					form[name] = values
				}
				return form
			}
			o.call(c.begin...)
			form := fill()
			secrets := o.Node.Directory().Sources(1)[0].Secrets
			for _, request := range c.replace {
				o.call(strings.Replace(request, "NEWEST", secrets[len(secrets)-1].PublicID, 1))
				o.finishDeletions()
			}

			w, changed := o.confirm(path, form)
			if changed {
				t.Fatal("the question has acted on something that it did not show")
			}
			o.b.Want(w, http.StatusConflict, "was changed or replaced", "Your action was not performed.")

			_, changed = o.confirm(path, fill())
			assert.Equal(t, "changed by a new question", changed, true)
		})
	}
}

// finishDeletions does the leader's background work for deleted tenants, which frees their slugs.
func (o *office) finishDeletions() {
	for _, deletion := range o.Node.Deletions() {
		var from fsm.DeletionSearch
		for {
			pending, ok := o.Node.Machine.NextStep(deletion.Number, from)
			if !ok {
				break
			}
			var step *fsm.DeletionStep
			if step, from = pending.Find(); step != nil {
				o.Node.Apply(*step)
			}
		}
	}
}

func TestRemoveADestinationWhileEventsArrive(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	const path = apitest.SourcePages + "/src_stripe_default/destinations/crm/delete"
	o.call(`POST /v1/sources/src_stripe_default/destinations {"name":"crm","callbackUrl":"https://crm.example/"}`)
	form := o.ask(path)
	form.Set("name", "crm")
	o.pass(time.Second)
	sendWebhook(t, o.Gateway, "evt_1")
	w, _ := o.confirm(path, form)
	o.b.Want(w, http.StatusSeeOther)
}

// TestQuestionsOutlastAutomaticChanges: a destination that is being shut down returns 410, so the cluster disables it.
func TestQuestionsOutlastAutomaticChanges(t *testing.T) {
	t.Parallel()
	const source = "/sources/src_stripe_default"
	for action, name := range map[string]string{
		"/destinations/crm/delete": "crm",
		"/delete":                  "stripe",
		"/remove-secret?id=sec_0":  "",
	} {
		t.Run(action, func(t *testing.T) {
			o := newOffice(t)
			o.call("POST /v1" + source + `/destinations {"name":"crm","callbackUrl":"https://crm.example/"}`)
			path := apitest.DemoPage + source + action
			form := o.ask(path)
			form.Set("name", name)

			o.call("POST /v1" + source + `/destinations {"name":"listen_a","callbackUrl":"listener"}`)
			for _, s := range o.Node.Directory().Sources(1) {
				gone := *s
				gone.Disabled = true
				gone.DisabledReason = "410 Gone"
				assert.Equal(t, "outcome", o.Node.Apply(fsm.PutSource{Source: gone, IfRevision: s.Revision})[0].Outcome, fsm.OK)
			}

			w, changed := o.confirm(path, form)
			o.b.Want(w, http.StatusSeeOther)
			assert.Equal(t, "changed", changed, true)
		})
	}
}

func TestChangePlanReportsWhatHappened(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	const (
		path    = "/backoffice/tenant/demo/plan?plan=gold"
		putGold = `PUT /v1/admin/plans/gold {"monthlyClaims":5}`
	)
	o.call(putGold)
	form := o.ask(path)
	o.call("DELETE /v1/admin/plans/gold")
	w, _ := o.confirm(path, form)
	o.b.Want(w, http.StatusConflict, "The tenant or the plan was changed or replaced")

	t.Log("after a double click, the browser shows the second response")
	o.call(putGold)
	for range 2 {
		w, _ = o.confirm(path, form)
		o.b.Want(w, http.StatusSeeOther)
	}
}

// TestQuestionsWithAnIDSpareANamesake covers the questions whose URL has an id, which is never used again.
func TestQuestionsWithAnIDSpareANamesake(t *testing.T) {
	t.Parallel()
	type made struct{ ID string }
	for _, c := range []struct{ kind, api, body, question string }{
		{"sources", "/v1/sources", `{"provider":"github"}`, "delete"},
		{"keys", "/v1/keys", `{"name":"github"}`, "revoke"},
	} {
		t.Run(c.kind, func(t *testing.T) {
			o := newOffice(t)
			old := apitest.Ask[made](t, o.Gateway, "POST", c.api, c.body)
			path := apitest.DemoPage + "/" + c.kind + "/" + old.ID + "/" + c.question
			form := o.ask(path)
			form.Set("name", "github")
			o.call("DELETE " + c.api + "/" + old.ID)
			namesake := apitest.Ask[made](t, o.Gateway, "POST", c.api, c.body)
			o.confirm(path, form)
			list := o.b.Send("GET", apitest.DemoPage+"/"+c.kind, nil)
			o.b.Want(list, 200, "/"+c.kind+"/"+namesake.ID) // the list links only to sources and keys that are in use
		})
	}
}

func TestRevokeLinkSparesANamesake(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	const body = `{"tenant":"demo","name":"support"}`
	old, _ := apitest.NewLink(t, o.Server, apitest.AdminLinks, apitest.AsAdmin, body)
	path := apitest.DemoPage + "/links/" + old + "/revoke"
	form := o.ask(path)
	o.call("DELETE " + apitest.OwnLinks + "/" + old)
	_, namesake := apitest.NewLink(t, o.Server, apitest.AdminLinks, apitest.AsAdmin, body)
	o.confirm(path, form)
	apitest.ByLink(t, o.Server, namesake)
}

func TestEventQuestionsSpareAResend(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"ignore", "forget"} {
		t.Run(action, func(t *testing.T) {
			o := newOffice(t)
			sendWebhook(t, o.Gateway, "evt_1")
			id := o.Events()[0].ID.String()
			path := eventsPage + "/" + id + "/" + action
			form := o.ask(path)
			o.call("POST /v1/events/"+id+"/ignore", "POST /v1/events/"+id+"/forget")
			sendWebhook(t, o.Gateway, "evt_1")

			o.confirm(path, form)
			events := o.Events()
			if assert.Equal(t, "events", len(events), 2) {
				assert.Equal(t, "status of the resend", events[1].Status, fsm.EventQueued)
				assert.Equal(t, "the resend is forgotten", events[1].Forgotten, false)
			}
		})
	}
}

// TestEraseSaysThatItIncludesAResend: an allowed resend has the same content, so an erasure must not spare it.
func TestEraseSaysThatItIncludesAResend(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	sendWebhook(t, o.Gateway, "evt_1")
	wantText(o.b, eventsPage+"/"+o.Events()[0].ID.String()+"/erase", "any allowed resend")
}

// TestIgnoreAllSparesReplayedEvents: a replayed event keeps its time of arrival, so the question's time range includes it.
func TestIgnoreAllSparesReplayedEvents(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	sendWebhook(t, o.Gateway, "evt_1")
	sendWebhook(t, o.Gateway, "evt_2")
	failed := o.Node.Report(o.Events()[0], fsm.Attempt{StatusCode: 500}, fsm.DeliveryFailed)
	const path = apitest.DemoPage + "/ignores?status=queued"
	form := o.ask(path)
	o.call("POST /v1/events/" + failed.ID.String() + "/replay")

	w, changed := o.confirm(path, form)
	if changed {
		t.Fatal("a question about one event has ignored two")
	}
	o.b.Want(w, http.StatusConflict, "2 events match now", "Your action was not performed.")

	form = o.ask(path)
	o.Node.Report(o.Events()[1], fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
	w, _ = o.confirm(path, form)
	assert.Contains(t, "where a shrunken selection leads", w.Header().Get("Location"), "ignored=1")
}

func TestIgnoreAllSparesNewEvents(t *testing.T) {
	t.Parallel()
	for name, scopes := range map[string]fsm.Scopes{
		"with events:read":    fsm.ScopeWebhooksWrite | fsm.ScopeEventsRead,
		"without events:read": fsm.ScopeWebhooksWrite,
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			o.b = apitest.SignedIn(t, o.Server, o.Node.AddKey("key_w", scopes, 0))
			sendWebhook(t, o.Gateway, "evt_1")
			const path = apitest.DemoPage + "/ignores?status=queued"
			form := o.ask(path)
			o.pass(time.Second)
			sendWebhook(t, o.Gateway, "evt_2")
			w, _ := o.confirm(path, form)
			assert.Contains(t, "Location", w.Header().Get("Location"), "ignored=1")
		})
	}
}

// TestIgnoreAllEndsOnABusySource: an event that is being committed while the question opens is in its time range, but not in
// its count. On a busy source, that can happen to every new question.
func TestIgnoreAllEndsOnABusySource(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	sendWebhook(t, o.Gateway, "evt_1")
	const path = apitest.DemoPage + "/ignores?status=queued"
	form := o.ask(path)
	sendWebhook(t, o.Gateway, "evt_2")
	w, _ := o.confirm(path, form)
	o.b.Want(w, http.StatusConflict, "Ignore 2 events</button>")

	sendWebhook(t, o.Gateway, "evt_3")
	w, _ = o.confirm(path, apitest.HiddenFields(w))
	assert.Contains(t, "Location", w.Header().Get("Location"), "ignored=2")
	assert.Equal(t, "status of the later event", o.Events()[2].Status, fsm.EventQueued)
}

// TestIgnoreAllAtTheRateLimit: the tenant's rate limit has room for one more request, and the confirmation makes two.
func TestIgnoreAllAtTheRateLimit(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	sendWebhook(t, o.Gateway, "evt_1")
	const path = apitest.DemoPage + "/ignores?status=queued"
	form := o.ask(path)
	for o.b.Send("GET", path, nil).Code == http.StatusOK { // each question makes a dry run
	}

	began := time.Now()
	o.Server.Config.Now = func() time.Time { return time.UnixMilli(o.Node.NowMs).Add(time.Since(began)) }
	w, _ := o.confirm(path, form)
	o.b.Want(w, http.StatusSeeOther)
	assert.Contains(t, "Location", w.Header().Get("Location"), "ignored=1")
}

func TestFormWithoutADigestChangesNothing(t *testing.T) {
	t.Parallel()
	const tenant = "/backoffice/tenant/demo"
	for name, c := range map[string]struct{ question, action string }{
		"delete a lock":    {recordOfK + "&ask=unlock", recordAction},
		"disable a source": {stripePage + "/off", stripePage + "/off"},
		"delete a plan":    {"/backoffice/plan/gold/delete", "/backoffice/plan/gold/delete"},
		"change the plan":  {tenant + "/plan?plan=gold", tenant + "/plan?plan=gold"},
		"suspend a tenant": {tenant + "/suspend", tenant + "/suspend"},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			o.call(claimByA, `PUT /v1/admin/plans/gold {}`)
			form := o.ask(c.question)
			digest := form.Get("shown")

			form.Del("shown")
			_, changed := o.confirm(c.action, form)
			assert.Equal(t, "changed without the digest", changed, false)

			form.Set("shown", digest)
			_, changed = o.confirm(c.action, form)
			assert.Equal(t, "changed with the digest", changed, true)
		})
	}
}
