package recordapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/internal/assert"
)

// reply has the fields of all responses that these tests look at.
type reply struct {
	Code, Detail string
	Token, State string
	Results      []reply
}

// A door sends a request about one record in one of the ways that exist. The path follows /v1/record.
type door func(method, path, body string) reply

const (
	claimPath   = ""
	renewPath   = "/renew"
	releasePath = "/release"
)

// eachDoor runs a test once for each door, with an empty store. A request that does not fit the door is sent on its own.
func eachDoor(t *testing.T, test func(t *testing.T, send door)) {
	for _, name := range []string{"alone", "admin", "batch", "claims"} {
		t.Run(name, func(t *testing.T) { test(t, nodeDoor(t, name)) })
	}
	t.Run("fake", func(t *testing.T) {
		fake := clienttest.NewCluster(t).Transport()
		test(t, func(method, path, body string) (r reply) {
			response, err := fake.RoundTrip(httptest.NewRequest(method, "/v1/record"+path, strings.NewReader(body)))
			assert.Must(t, err)
			defer response.Body.Close()
			assert.Must(t, json.NewDecoder(response.Body).Decode(&r))
			return r
		})
	})
}

func nodeDoor(t *testing.T, name string) door {
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	kinds := map[string]string{"POST": "claim", "PUT": "save", "POST/renew": "renew", "POST/release": "release"}
	return func(method, path, body string) (r reply) {
		kind := kinds[method+path]
		target := "/v1/record" + path
		auth := apitest.AsTenant(key)
		switch {
		case name == "admin" && method != http.MethodPost:
			target = "/v1/admin/tenants/" + fakenode.Tenant + "/record" + path
			auth = apitest.AsAdmin
		case name == "batch" && kind != "":
			method = http.MethodPost
			target = "/v1/batch"
			body = apitest.Operations(`{"` + kind + `":` + body + `}`)
		case name == "claims" && kind == "claim":
			target = "/v1/records"
			body = `{"records":[` + body + `]}`
		}
		assert.Must(t, json.Unmarshal(apitest.CallWithUnknown(t, s, method, target, body, auth).Body.Bytes(), &r))
		if r.Results != nil {
			return r.Results[0]
		}
		return r
	}
}

func (send door) state(key string) string {
	return send("GET", "?scope=s&key="+key, "").State
}

func TestFieldThatWouldBeLostIsRejected(t *testing.T) {
	t.Parallel()
	const (
		free = `"scope":"s","key":"free",`
		name = `"scope":"s","key":"k"`
		held = name + `,"token":"TOKEN",`
	)
	cases := []struct{ method, path, fields, field, hint string }{
		{"POST", claimPath, free + `"leaseMs":600000`, "leaseMs", "did you mean `lockMs`?"},
		{"POST", claimPath, free + `"ttl":60`, "ttl", "did you mean `ttlSeconds`?"},
		{"POST", claimPath, free + `"expires_in":60`, "expires_in", "did you mean `ttlSeconds`?"},
		{"POST", claimPath, free + `"requestHash":"f"`, "requestHash", "did you mean `fingerprint`?"},
		{"POST", claimPath, free + `"lockMs":1000,"leaseMs":600000`, "leaseMs", "did you mean `lockMs`?"},
		{"POST", claimPath, free + `"exclusive":false`, "exclusive", "valid fields are scope, key, owner"},
		{"POST", claimPath, free + `"body":{"paid":true}`, "body", "save a result with PUT"},
		{"POST", "?leaseMs=600000", free + `"owner":"o"`, "leaseMs", "send `lockMs` in the body"},

		{"PUT", "", held + `"status":201,"responseBody":{"paid":true}`, "responseBody", "send the result as `body`"},
		{"PUT", "", held + `"headers":{"a":"b"},"output":1,"note":null`, "output", "send the result as `body`"},
		{"PUT", "", held + `"status":201,"response":1`, "response", "did you mean `body`?"},
		{"PUT", "", name + `,"body":1,"tokn":"TOKEN"`, "tokn", "did you mean `token`?"},

		{"POST", renewPath, held + `"leaseMs":600000`, "leaseMs", "did you mean `lockMs`?"},
		{"POST", renewPath, held + `"lockMs":null,"ttl":600`, "ttl", "did you mean `lockMs`?"},
		{"POST", renewPath, held + `"extendBySeconds":600`, "extendBySeconds", "did you mean `lockMs`?"},

		{"DELETE", "", name + `,"token":"TOKEN"`, "token", "POST /v1/record/release"},
		{"DELETE", "", name + `,"owner":"another"`, "owner", "POST /v1/record/release"},
		{"DELETE", "", name + `,"fingerprint":"f"`, "fingerprint", "valid fields are scope, key, ifState"},
		{"DELETE", "", name + `,"status":"lapsed"`, "status", "did you mean `ifState`?"},
		{"DELETE", "?scope=s&key=k&token=TOKEN", "", "token", "POST /v1/record/release"},
		{"DELETE", "?scope=s&key=k&state=lapsed", "", "state", "did you mean `ifState`?"},
		{"DELETE", "?fence=7", name, "fence", "valid fields are scope, key, ifState"},
	}
	eachDoor(t, func(t *testing.T, send door) {
		withToken := strings.NewReplacer("TOKEN", send("POST", claimPath, "{"+name+"}").Token)
		for _, c := range cases {
			what := c.method + " " + c.path + " " + c.fields
			body := ""
			if c.fields != "" {
				body = "{" + withToken.Replace(c.fields) + "}"
			}
			got := send(c.method, withToken.Replace(c.path), body)
			assert.Equal(t, what+": code", got.Code, "unknown_field")
			assert.Contains(t, what+": detail", got.Detail, c.field+"`")
			if !strings.HasSuffix(t.Name(), "/fake") { // the fake gives no hints
				assert.Contains(t, what+": detail", got.Detail, c.hint)
			}
			assert.Equal(t, what+": state of the held key", send.state("k"), "locked")
			assert.Equal(t, what+": state of the free key", send.state("free"), "absent")
		}
	})
}

func TestFieldBesideTheClaimsIsRejected(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	const body = `{"ttlSeconds":60,"records":[{"scope":"s","key":"k"}]}`
	w := apitest.CallWithUnknown(t, apitest.NewServer(t, n, nil), "POST", "/v1/records", body, apitest.AsTenant(key))
	assert.Equal(t, "status", w.Code, http.StatusBadRequest)
	assert.Contains(t, "body", w.Body.String(), "`ttlSeconds` is not a field")
}

// TestOneObjectServesAllRequests follows a program that fills in one object as it goes, and sends null for each unset field.
func TestOneObjectServesAllRequests(t *testing.T) {
	t.Parallel()
	eachDoor(t, func(t *testing.T, send door) {
		object := map[string]any{
			"scope": "s", "key": "k", "owner": "o", "fingerprint": "f", "ttlSeconds": 600, "lockMs": nil, "waitMs": 0,
			"atMostOnce": false, "reconcile": nil, "newAttempt": false, "declined": false,
			"token": nil, "status": nil, "headers": nil, "body": nil, "ifState": nil,
			"leaseMs": nil, "response": nil, "ttlSecond": nil, "note": nil,
		}
		step := func(method, path, wantState string) reply {
			t.Helper()
			got := send(method, path, string(assert.MustGet(json.Marshal(object))))
			assert.MustEqual(t, method+" "+path+": problem", got.Detail, "")
			assert.MustEqual(t, method+" "+path+": state", send.state("k"), wantState)
			return got
		}

		object["token"] = step("POST", claimPath, "locked").Token
		step("POST", renewPath, "locked")
		step("POST", releasePath, "absent")
		object["token"] = step("POST", claimPath, "locked").Token // the object still has the old token
		object["status"] = 201
		object["body"] = map[string]any{"paid": true}
		step("POST", renewPath, "locked")
		step("PUT", "", "completed")
		for _, condition := range []string{"token", "owner", "fingerprint", "status"} {
			object[condition] = nil
		}
		step("DELETE", "", "absent")
	})
}

func TestFieldThatLosesNothingCostsNoWork(t *testing.T) {
	t.Parallel()
	const (
		claim = `"owner":"o","fingerprint":"f","ttlSeconds":60,"lockMs":5000,"waitMs":1,"atMostOnce":true,"reconcile":true`
		grant = `"cached":false,"locked":true,"fence":1,"leaseMs":60000,"takeover":false,"earlierDeclined":false`
	)
	cases := []struct{ method, path, fields, wantState string }{
		{"POST", renewPath, claim, "locked"},
		{"POST", renewPath, grant, "locked"},
		{"POST", renewPath, `"declined":true`, "locked"}, // a field up to release 0.17.0
		{"POST", renewPath, `"ttlSeconds":60,"progress":50,"leaseId":"a"`, "locked"},
		{"POST", renewPath, `"lockMs":5000,"leaseMs":5000`, "locked"},
		{"POST", releasePath, claim, "absent"},
		{"POST", releasePath, `"leaseMs":1,"reason":"declined","status":500,"body":"error"`, "absent"},
		{"PUT", "", claim + `,"status":204,"newAttempt":true,"declined":false`, "completed"},
		{"PUT", "", grant + `,"status":204`, "completed"},
		{"PUT", "", `"status":204,"responseBody":null`, "completed"},
		{"PUT", "", `"body":1,"responseBody":1,"ttl":5,"requestHash":"f","Owner":"o","finger_print":"f"`, "completed"},
		{"PUT", "", `"body":null,"note":"a"`, "completed"},
	}
	eachDoor(t, func(t *testing.T, send door) {
		for i, c := range cases {
			key := string(rune('a' + i))
			name := `{"scope":"s","key":"` + key + `"`
			token := send("POST", claimPath, name+"}").Token
			what := c.method + " " + c.path + " " + c.fields
			assert.Equal(t, what+": problem", send(c.method, c.path, name+`,"token":"`+token+`",`+c.fields+"}").Detail, "")
			assert.Equal(t, what+": state", send.state(key), c.wantState)
		}
	})
}

func TestResultMayHave256Levels(t *testing.T) {
	t.Parallel()
	eachDoor(t, func(t *testing.T, send door) {
		token := send("POST", claimPath, `{"scope":"s","key":"k"}`).Token
		save := func(levels int) reply {
			body := strings.Repeat(`{"a":`, levels) + `"[{"` + strings.Repeat("}", levels)
			return send("PUT", "", `{"scope":"s","key":"k","token":"`+token+`","body":`+body+`}`)
		}
		tooDeep := save(257)
		assert.Equal(t, "code for 257 levels", tooDeep.Code, "invalid_json")
		assert.Contains(t, "detail for 257 levels", tooDeep.Detail, "deeper than 256 levels")
		assert.Equal(t, "problem for 256 levels", save(256).Detail, "")
		assert.Equal(t, "state", send.state("k"), "completed")
	})
}
