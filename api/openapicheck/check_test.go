package openapicheck

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

const document = `{
	"paths": {
		"/things/{thing}": {"put": {
			"parameters": [{"name": "limit", "in": "query", "schema": {"type": "integer", "maximum": 9}}],
			"requestBody": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Thing"}}}},
			"responses": {
				"200": {"headers": {"Etag": {}}, "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Thing"}}}},
				"404": {"$ref": "#/components/responses/not_found"}
			}
		}}
	},
	"components": {
		"responses": {"not_found": {"content": {"application/problem+json": {"schema":
			{"$ref": "#/components/schemas/Problem", "properties": {"code": {"enum": ["not_found"]}}}}}}},
		"schemas": {
			"Thing": {"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]},
			"Problem": {"type": "object", "properties": {"code": {"type": "string"}}, "required": ["code"]}
		}
	}
}`

func TestCheck(t *testing.T) {
	t.Parallel()
	d, err := Parse([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	const thing, notFound = `{"name":"a"}`, `{"code":"not_found"}`
	for _, c := range []struct {
		method, target, request string
		status                  int
		header, response        string
		want                    string // of the error; "" if there is none
	}{
		{"PUT", "/things/a?limit=9", thing, 200, "Etag", thing, ""},
		{"PUT", "http://host/things/a", `{"name":"a","other":null}`, 200, "Etag", thing, ""},
		{"PUT", "/things/a", "not JSON, and refused", 404, "", notFound, ""},
		{"PUT", "/others", "", 404, "", `{"code":"any"}`, ""},

		{"PUT", "/things/a?limit=10", thing, 200, "Etag", thing, "the parameter limit"},
		{"PUT", "/things/a?other=1", thing, 200, "Etag", thing, "the parameter other"},
		{"PUT", "/things/a", `{"name":1}`, 200, "Etag", thing, "accepted request"},
		{"PUT", "/things/a", `{"name":"a","other":1}`, 200, "Etag", thing, "accepted request"},
		{"PUT", "/things/a", thing, 201, "Etag", thing, "does not list the status"},
		{"PUT", "/things/a", thing, 200, "Link", thing, "the header Link"},
		{"PUT", "/things/a", thing, 200, "Etag", `{"name":"a","other":1}`, "'other' not allowed"},
		{"PUT", "/things/a", thing, 200, "Etag", `{}`, "missing property 'name'"},
		{"PUT", "/things/a", thing, 404, "", `{"code":"gone"}`, "value must be 'not_found'"},
		{"PUT", "/others", "", 404, "", `{}`, "missing property 'code'"},
	} {
		header := http.Header{"Content-Type": {"application/json"}}
		if c.status >= 400 {
			header.Set("Content-Type", "application/problem+json")
		}
		if c.header != "" {
			header.Set(c.header, "x")
		}
		err := d.Check(&Exchange{c.method, c.target, []byte(c.request), c.status, header, []byte(c.response)})
		what := fmt.Sprintf("%s %s %s, %d %s", c.method, c.target, c.request, c.status, c.response)
		if c.want == "" {
			assert.NoError(t, what, err)
		} else if assert.NotEqual(t, what+": error", err, nil) {
			assert.Contains(t, what+": error", err.Error(), c.want)
		}
	}
}

func TestHiddenKeywordsAreChecked(t *testing.T) {
	t.Parallel()
	const visible = `"properties": {"code": {"enum": ["not_found"]}}`
	header := http.Header{"Content-Type": {"application/problem+json"}}
	for _, hidden := range []string{`"x-` + visible[1:], `"x-anyOf": [{` + visible + `}]`} {
		d, err := Parse([]byte(strings.Replace(document, visible, hidden, 1)))
		if err != nil {
			t.Fatal(err)
		}
		for response, valid := range map[string]bool{`{"code":"not_found"}`: true, `{"code":"gone"}`: false} {
			err := d.Check(&Exchange{"PUT", "/things/a", nil, 404, header, []byte(response)})
			if (err == nil) != valid {
				t.Errorf("%s with %s: got %v, want it valid: %t", response, hidden, err, valid)
			}
		}
	}
}
