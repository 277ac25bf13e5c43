package backoffice_test

import (
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestIncompleteFormsChangeNothing: an absent field is not an empty one.
func TestIncompleteFormsChangeNothing(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	apitest.MakeSource(t, s, key, `{"provider":"stripe","secrets":["`+apitest.StripeKey+`"],"callbackUrl":"https://shop.example/in","maxPerSecond":7}`)
	n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "gold", MonthlyClaims: 5}})
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"k"}`, apitest.AsTenant(key))
	b := apitest.SignedIn(t, s, fakenode.AdminToken)
	source, record := "/t/demo/sources/"+n.Directory().Sources(1)[0].PublicID, "scope=s&key=k&state=locked"
	several := "/t/demo/sources/" + apitest.MakeSource(t, s, key, `{"provider":"github"}`).ID
	crm := several + "/destinations/crm"
	b.Submit("/backoffice"+several+"/add-destination", "name=crm&callbackUrl=https://crm.example/&eventTypes=a.*", 200)
	b.Submit("/backoffice"+crm+"/settings", "maxPerSecond=7", 200)
	_, before := n.AuditLog(0, 1)
	for path, forms := range map[string][]string{
		"/t/demo/records":                     {record, record + "&do=don", record + "&do=done&status=200"},
		"/t/demo/sources":                     nil,
		"/t/demo/sources/new?provider=stripe": {"callbackUrl=https://shop.example/"},
		source + "/destination":               {"callbackUrl=", "callbackUrl=+"},
		source + "/settings":                  {"dedupeWindow=7d&format=Raw", "retryDelays=&maxPerSecond=7&dedupeWindow=7d&format=Ra"},
		source + "/add-secret":                nil,
		source + "/signing-secret":            nil,
		source + "/chargeback":                {"amount=1"},
		source + "/add-destination":           {"name=billing", "callbackUrl=https://b.example/"},
		crm + "/destination":                  {"callbackUrl=https://b.example/", "eventTypes=b.*"},
		crm + "/settings":                     {"retryDelays=5s"},
		crm + "/signing-secret":               nil,
		crm + "/delete":                       nil,
		source + "/delete":                    nil,
		"/t/demo/keys/new":                    {"may=usage:read"},
		"/tenants/new":                        {"slug=shop"},
		"/tenant/demo":                        {"may=usage:read"},
		"/tenant/demo/plan":                   nil,
		"/plans/new":                          {"name=silver"},
		"/plan/gold":                          {"onExceed=hold", "monthlyClaims=6", "maxStoredBytes=5&maxStoredBytesUnit=M"},
		"/cluster/leader":                     nil,
		"/cluster/promote":                    nil,
		"/cluster/remove/n1":                  nil,
		"/sign-in":                            nil,
	} {
		for _, form := range append(forms, "") {
			values, _ := url.ParseQuery(form)
			values["shown"] = apitest.HiddenFields(b.Send("GET", "/backoffice"+path, nil))["shown"]
			what := fmt.Sprintf("%s with %q", path, form)
			w := b.Send("POST", "/backoffice"+path, values)
			apitest.CheckStatus(t, what, w, 400)
			if page := w.Body.String(); !strings.Contains(page, "Nothing was changed") && !strings.Contains(page, `role="alert"`) {
				t.Errorf("%s: page = %s, want a refusal or an alert", what, page)
			}
		}
	}
	large := url.Values{"callbackUrl": {"https://shop.example/" + strings.Repeat("x", 70_000)}}
	b.Want(b.Send("POST", "/backoffice"+source+"/destination", large), 413, "larger than 65,536 bytes", "Nothing was changed", "Sign out")
	if _, after := n.AuditLog(0, 1); after != before {
		t.Errorf("%d changes were made", after-before)
	}
	b.Want(apitest.Call(t, s, "GET", "/v1/record?scope=s&key=k", "", apitest.AsTenant(key)), 200, `"locked"`)
}

// TestBodyOfAGetIsNotRead: net/http would read a multipart body of any size, and write it to the disk.
func TestBodyOfAGetIsNotRead(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, cookie := range []string{"", apitest.SignedIn(t, s, fakenode.AdminToken).Cookie} {
		body := strings.NewReader("--x\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\ntext\r\n--x--\r\n")
		r := httptest.NewRequest("GET", "/backoffice/tenants", body)
		r.Header.Set("Content-Type", "multipart/form-data; boundary=x")
		r.Header.Set("Cookie", cookie)
		if s.ServeHTTP(httptest.NewRecorder(), r); int64(body.Len()) != body.Size() {
			t.Errorf("signed in: %v; the body was read", cookie != "")
		}
	}
}

// TestLargestResultInAForm: each byte of it takes three in the form.
func TestLargestResultInAForm(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, func(c *api.Config) { c.MaxRecordBodyBytes = fsm.MaxBodyBytes })
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"k"}`, apitest.AsTenant(key))
	b := apitest.SignedIn(t, s, key)
	const page = "/backoffice/t/demo/records"
	result := func(size int) url.Values {
		return url.Values{"do": {"done"}, "scope": {"s"}, "key": {"k"}, "state": {"locked"}, "status": {"200"}, "body": {`"` + strings.Repeat("<", size-2) + `"`}}
	}
	b.Want(b.Send("POST", page, result(3*fsm.MaxBodyBytes)), 413, "Nothing was changed")
	for range 9 { // more than a node reads at a time
		b.Want(b.Send("POST", page, url.Values{"body": {strings.Repeat("x", 70_000)}}), 400, "The field do is missing")
	}
	b.Want(b.Send("POST", page, withDigest(b, result(fsm.MaxBodyBytes))), 303)
	if got := apitest.Call(t, s, "GET", "/v1/record?scope=s&key=k", "", apitest.AsTenant(key)).Body.String(); strings.Count(got, "<") != fsm.MaxBodyBytes-2 {
		t.Errorf("the record is %.200s", got)
	}
}

func TestSlowLargeFormsKeepNobodyElseOut(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)
	// stall begins large forms that never end, until the node refuses one.
	stall := func(cookie string) (begun int) {
		for ; begun < 100; begun++ {
			body, sender := io.Pipe()
			t.Cleanup(func() { sender.Close() })
			r := httptest.NewRequest("POST", apitest.DemoPage+"/records", body)
			r.Header.Set("Cookie", cookie)
			requests.Go(func() {
				defer body.Close()
				s.ServeHTTP(httptest.NewRecorder(), r)
			})
			if _, err := sender.Write([]byte("body=")); err != nil {
				break
			}
		}
		return begun
	}
	gone := apitest.SignedIn(t, s, fakenode.AdminToken)
	copied := gone.Cookie
	gone.Want(gone.Send("POST", "/backoffice/sign-out", nil), 303)
	if places := stall(copied); places != 0 {
		t.Fatalf("a session that has ended got %d places", places)
	}
	var got []int
	for i := range 4 {
		slug := fmt.Sprint("shop", i)
		n.Apply(fsm.CreateTenant{PublicID: "ten_" + slug, Slug: slug, Name: slug})
		got = append(got, stall(apitest.ByLink(t, s, linkOf(t, s, apitest.AdminLinks, apitest.AsAdmin, `{"tenant":"`+slug+`"}`)).Cookie))
	}
	got = append(got, stall(apitest.SignedIn(t, s, fakenode.AdminToken).Cookie))
	if want := []int{4, 2, 1, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("four tenants and the admin got %v places, want %v", got, want)
	}
}
