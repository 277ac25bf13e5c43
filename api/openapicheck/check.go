// Package openapicheck compares the requests and responses of tests with the API's description. No program links it.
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

// Description is an OpenAPI document whose schemas are compiled when they are needed first.
type Description struct {
	paths     map[string]map[string]*operation
	responses map[string]*response

	mu       sync.Mutex
	compiler *jsonschema.Compiler
	schemas  map[string]*jsonschema.Schema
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
	closeObjects(tree)
	c := jsonschema.NewCompiler()
	c.AssertFormat()
	if err := c.AddResource(documentURL, tree); err != nil {
		return nil, fmt.Errorf("reading the description: %w", err)
	}
	return &Description{paths: doc.Paths, responses: doc.Components.Responses, compiler: c, schemas: make(map[string]*jsonschema.Schema)}, nil
}

// closeObjects makes schemas refuse fields that they do not describe. The document itself leaves them open, for clients that are
// older than the server.
func closeObjects(node any) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			closeObjects(child)
		}
	case map[string]any:
		for _, child := range node {
			closeObjects(child)
		}
		if _, described := node["properties"].(map[string]any); described && node["type"] == "object" {
			node["additionalProperties"] = false
		}
	}
}

// Check returns what the document does not say about an exchange. The request is checked if it succeeded: tests send others to be
// refused. Paths that are not in the document have problems only.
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

// accepted returns the request of a successful exchange. Of a batch it leaves out the operations that were refused as invalid.
func accepted(path string, x *Exchange) []byte {
	var request struct{ Operations []json.RawMessage }
	var response struct{ Results []struct{ Status int } }
	if path != "/v1/batch" || json.Unmarshal(x.Request, &request) != nil || json.Unmarshal(x.Response, &response) != nil ||
		len(request.Operations) != len(response.Results) {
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

// operation finds the operation of a path. One with fewer variables comes first.
func (d *Description) operation(method, path string) (found string, op *operation) {
	if method != strings.ToUpper(method) {
		return "", nil // the names of methods are upper case, except in the document
	}
	method = strings.ToLower(method)
	parts, fewest := strings.Split(path, "/"), 0
	for candidate, operations := range d.paths {
		names, variables := strings.Split(candidate, "/"), 0
		matches := len(names) == len(parts)
		for i := 0; matches && i < len(names); i++ {
			if strings.HasPrefix(names[i], "{") {
				variables++
				matches = parts[i] != ""
			} else {
				matches = names[i] == parts[i]
			}
		}
		if matches && operations[method] != nil && (op == nil || variables < fewest) {
			found, op, fewest = candidate, operations[method], variables
		}
	}
	return found, op
}

// commonHeaders are those that HTTP itself defines, and no operation describes.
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
	contentType, _, _ := strings.Cut(x.Header.Get("Content-Type"), ";")
	if r.Content[contentType] == nil || r.Content["*/*"] != nil && !bytes.HasPrefix(x.Response, []byte(`{"ok":`)) {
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
		i := slices.IndexFunc(op.Parameters, func(p parameter) bool { return p.In == "query" && p.Name == name })
		if name == "ticket" {
			continue // of a redirect
		}
		if i < 0 && slices.ContainsFunc(op.Parameters, func(p parameter) bool { return p.Schema.Type == "object" }) {
			continue // it stands for all others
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

// validate checks JSON against the schema at a place in the document. A field that is null counts as absent, as on the server.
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

// escape makes a name a part of a JSON pointer in a URL.
func escape(name string) string {
	return url.PathEscape(strings.NewReplacer("~", "~0", "/", "~1").Replace(name))
}
