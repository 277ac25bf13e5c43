// Package openapicheck compares the requests and responses of tests with the API's description. Only test code imports it.
package openapicheck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Description is an OpenAPI document whose schemas are compiled on first use.
//
// It is safe for concurrent use. mu guards compiler and schemas; paths and responses do not change after Parse.
type Description struct {
	paths     map[string]map[string]*operation
	responses map[string]*response

	mu       sync.Mutex
	compiler *jsonschema.Compiler
	schemas  map[string]*jsonschema.Schema // the compiled schemas, by JSON pointer
}

type operation struct {
	Parameters  []parameter
	RequestBody *struct{ Content map[string]any }
	Responses   map[string]*response
}

type parameter struct {
	Name, In string
	Schema   struct{ Type string }
}

type response struct {
	Ref     string `json:"$ref"`
	Headers map[string]any
	Content map[string]any
}

// Exchange is a request and its response.
type Exchange struct {
	Method, Target string // Target is a URL, or its path with the query
	Request        []byte
	Status         int
	Header         http.Header // of the response
	Response       []byte
}

// documentURL is absolute, because the compiler would resolve a relative one against the working directory. Nothing fetches it.
const documentURL = "file:///openapi.json"

// Parse reads an OpenAPI document.
func Parse(document []byte) (*Description, error) {
	var doc struct {
		Paths      map[string]map[string]*operation
		Components struct{ Responses map[string]*response }
	}
	if err := json.Unmarshal(document, &doc); err != nil {
		return nil, fmt.Errorf("reading the description: %w", err)
	}
	tree, err := jsonschema.UnmarshalJSON(bytes.NewReader(document))
	if err != nil {
		return nil, fmt.Errorf("reading the description: %w", err)
	}
	tighten(tree)
	c := jsonschema.NewCompiler()
	c.AssertFormat()
	if err := c.AddResource(documentURL, tree); err != nil {
		return nil, fmt.Errorf("reading the description: %w", err)
	}
	return &Description{
		paths:     doc.Paths,
		responses: doc.Components.Responses,
		compiler:  c,
		schemas:   make(map[string]*jsonschema.Schema),
	}, nil
}

// tighten makes schemas refuse fields that they do not describe, so that tests notice undocumented fields. The
// published document does not refuse them, because a client must still accept the responses of a newer server.
// It also enables the keywords that the document hides from client generators with the prefix "x-".
func tighten(node any) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			tighten(child)
		}
	case map[string]any:
		for _, child := range node {
			tighten(child)
		}
		if _, described := node["properties"].(map[string]any); described && node["type"] == "object" {
			node["additionalProperties"] = false
		}
		for _, keyword := range []string{"anyOf", "properties"} {
			if hidden, ok := node["x-"+keyword]; ok {
				node[keyword] = hidden
			}
		}
	}
}

// Check returns an error if an exchange does not match the document. It checks the request only if the response's status is
// below 300, because tests send invalid requests on purpose. If the operation is not in the document, Check checks only a
// response that is a problem (application/problem+json).
func (d *Description) Check(x *Exchange) error {
	target, err := url.Parse(x.Target)
	if err != nil || x.Method == http.MethodHead {
		return nil // there is no path, or no response to read
	}
	path, op := d.operation(x.Method, target.EscapedPath())
	if op == nil {
		if x.Header.Get("Content-Type") != "application/problem+json" {
			return nil
		}
		return d.validate("/components/schemas/Problem", x.Response)
	}
	at := "/paths/" + escape(path) + "/" + strings.ToLower(x.Method)
	if err := d.checkResponse(at, op, x); err != nil {
		return fmt.Errorf("%s %s: the response %d %.300s: %w", x.Method, path, x.Status, x.Response, err)
	}
	if x.Status < 300 {
		if err := d.checkRequest(at, op, accepted(path, x), target.Query()); err != nil {
			return fmt.Errorf("%s %s: the accepted request %s %.300s: %w", x.Method, path, target.RawQuery, x.Request, err)
		}
	}
	return nil
}

// accepted returns the request body of a successful exchange. In a batch, it replaces each operation that was refused as invalid
// with an empty object.
func accepted(path string, x *Exchange) []byte {
	if path != "/v1/batch" {
		return x.Request
	}
	var request struct{ Operations []json.RawMessage }
	var response struct{ Results []struct{ Status int } }
	decoded := json.Unmarshal(x.Request, &request) == nil && json.Unmarshal(x.Response, &response) == nil
	if !decoded || len(request.Operations) != len(response.Results) {
		return x.Request
	}

	body := bytes.Clone(x.Request)
	for i, r := range response.Results {
		if r.Status == http.StatusBadRequest {
			body = bytes.Replace(body, request.Operations[i], []byte("{}"), 1)
		}
	}
	return body
}

// operation returns the operation for a method and a path, and the path template under which the document lists it. If several
// templates match, the one with the fewest variables wins. op is nil if none matches.
func (d *Description) operation(method, path string) (found string, op *operation) {
	if method != strings.ToUpper(method) {
		return "", nil // methods are upper case in HTTP, and lower case only in the document
	}
	method = strings.ToLower(method)

	parts := strings.Split(path, "/")
	fewest := 0
	for template, operations := range d.paths {
		variables, matches := matchTemplate(template, parts)
		if !matches || operations[method] == nil {
			continue
		}
		if op == nil || variables < fewest {
			found = template
			op = operations[method]
			fewest = variables
		}
	}
	return found, op
}

// matchTemplate reports whether the segments of a path match a path template, and counts the template's variables.
func matchTemplate(template string, parts []string) (variables int, matches bool) {
	names := strings.Split(template, "/")
	if len(names) != len(parts) {
		return 0, false
	}
	for i, name := range names {
		if strings.HasPrefix(name, "{") {
			if parts[i] == "" {
				return 0, false
			}
			variables++
		} else if name != parts[i] {
			return 0, false
		}
	}
	return variables, true
}

// commonHeaders are standard HTTP headers, which the operations do not describe.
var commonHeaders = []string{"Cache-Control", "Connection", "Content-Length", "Content-Type", "Date", "Vary", "X-Content-Type-Options"}

func (d *Description) checkResponse(at string, op *operation, x *Exchange) error {
	r := op.Responses[strconv.Itoa(x.Status)]
	if r == nil {
		return fmt.Errorf("the description does not list the status")
	}
	at += "/responses/" + strconv.Itoa(x.Status)
	if r.Ref != "" {
		at = strings.TrimPrefix(r.Ref, "#")
		r = d.responses[r.Ref[strings.LastIndex(r.Ref, "/")+1:]]
	}
	for name := range x.Header {
		described := slices.Contains(commonHeaders, name)
		for other := range r.Headers {
			described = described || strings.EqualFold(name, other)
		}
		if !described {
			return fmt.Errorf("the description does not list the header %s", name)
		}
	}

	// The route for webhooks has two kinds of response: Syllecta's own JSON, and a response in the form that a provider
	// expects. The document lists the second kind under the content type "*/*". That kind may be JSON too, so the content
	// type does not tell the two apart. The body does: Syllecta's own response begins with {"ok":.
	contentType, _, _ := strings.Cut(x.Header.Get("Content-Type"), ";")
	forProvider := r.Content["*/*"] != nil && !bytes.HasPrefix(x.Response, []byte(`{"ok":`))
	if r.Content[contentType] == nil || forProvider {
		contentType = "*/*"
	}
	if r.Content[contentType] == nil {
		return fmt.Errorf("the description does not list the type %q", contentType)
	}
	if !strings.HasSuffix(contentType, "json") {
		return nil
	}
	return d.validate(at+"/content/"+escape(contentType)+"/schema", x.Response)
}

func (d *Description) checkRequest(at string, op *operation, body []byte, query url.Values) error {
	for name, values := range query {
		if name == "ticket" {
			continue // a redirect adds this parameter, in place of the Authorization header
		}
		i := slices.IndexFunc(op.Parameters, func(p parameter) bool { return p.In == "query" && p.Name == name })
		if i < 0 && slices.ContainsFunc(op.Parameters, func(p parameter) bool { return p.Schema.Type == "object" }) {
			continue // a parameter of type object stands for all parameters that are not listed
		}
		if i < 0 {
			return fmt.Errorf("the description does not list the parameter %s", name)
		}
		value := []byte(values[0])
		if op.Parameters[i].Schema.Type == "string" {
			value, _ = json.Marshal(values[0])
		}
		if err := d.validate(at+"/parameters/"+strconv.Itoa(i)+"/schema", value); err != nil {
			return fmt.Errorf("the parameter %s: %w", name, err)
		}
	}
	if len(body) == 0 || op.RequestBody == nil || op.RequestBody.Content["application/json"] == nil {
		return nil
	}
	return d.validate(at+"/requestBody/content/application~1json/schema", body)
}

// validate checks JSON against the schema at a JSON pointer into the document. A top-level field that is null counts as
// absent, as on the server.
func (d *Description) validate(at string, text []byte) error {
	schema, err := d.schema(at)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("reading the JSON: %w", err)
	}
	err = schema.Validate(value)
	if fields, ok := value.(map[string]any); ok && err != nil {
		for name, field := range fields {
			if field == nil {
				delete(fields, name)
			}
		}
		err = schema.Validate(value)
	}
	return err
}

func (d *Description) schema(at string) (*jsonschema.Schema, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.schemas[at]; s != nil {
		return s, nil
	}
	s, err := d.compiler.Compile(documentURL + "#" + at)
	if err != nil {
		return nil, fmt.Errorf("the schema at %s: %w", at, err)
	}
	d.schemas[at] = s
	return s, nil
}

// escape escapes a name for use as one segment of a JSON pointer in a URL.
func escape(name string) string {
	return url.PathEscape(strings.NewReplacer("~", "~0", "/", "~1").Replace(name))
}
