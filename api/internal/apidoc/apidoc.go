// Package apidoc generates openapi.json and API.md from the routes, their types and their comments. Only the tests of package api
// import it, so it is no part of the program.
package apidoc

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// The roles that routes require, by their names in package api.
const Tenant, Admin, Client, Provider = "tenant", "admin", "client", "provider"

// Route is a row of the table of routes. pipeline.Route explains the fields.
type Route struct {
	Method, Path, Role string
	Scope              fsm.Scopes
	Limit              int64
	Query              []string
	Stream, Ingress    bool
	Handler            any   // func(context.Context, R, In) (*Out, error)
	Statuses           []int // of success, each once
	Problems           []*problem.Kind
}

// Example is a request that was sent to a server, and the response.
type Example struct {
	Name, Summary      string
	Method, Path, Body string
	Header             string // a further one, as curl takes it
	File               bool   // the body is a backup
	Status             int
	Response           string
}

// Sample is code that sends the request of an example.
type Sample struct {
	*Example
	Role, Source string
}

// Generated is the description of the API.
type Generated struct {
	OpenAPI, Reference []byte
	Samples            map[string][]Sample // those in OpenAPI, by their language
}

// Generate reads the comments and the template in the working directory, which must be that of package api. Its error lists all
// that the description lacks.
func Generate(routes []Route, examples []Example) (Generated, error) {
	text, err := os.ReadFile(referenceText)
	if err != nil {
		return Generated{}, err
	}
	d := &description{resources: resourcesIn(string(text)), examples: examples, missing: make(map[string]bool)}
	if d.comments, err = readComments(); err != nil {
		return Generated{}, err
	}
	for _, rt := range routes {
		do := reflect.ValueOf(rt.Handler)
		name := runtime.FuncForPC(do.Pointer()).Name()
		op := &operation{Route: rt, handler: name[strings.LastIndex(name, ".")+1:], in: do.Type().In(2), out: do.Type().Out(0).Elem()}
		d.operations = append(d.operations, op)
	}
	d.Samples = make(map[string][]Sample)
	d.OpenAPI = d.openAPI()
	if err := errors.Join(d.errs...); err != nil { // the reference is made from the document, which must be whole
		return d.Generated, err
	}
	d.Reference, err = d.reference(string(text))
	return d.Generated, err
}

// description is what the code says about the API.
type description struct {
	Generated
	comments   *comments
	operations []*operation
	resources  []resource
	examples   []Example
	schemas    object // of the types, by their names
	responses  object // that several operations share, by their codes
	missing    map[string]bool
	errs       []error
}

func (d *description) fail(format string, args ...any) {
	d.errs = append(d.errs, fmt.Errorf(format, args...))
}

// operation is a route with its handler.
type operation struct {
	Route
	handler string // the name of the function
	in, out reflect.Type
}

// URL returns the path of a route as OpenAPI writes it.
func URL(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if name, ok := strings.CutPrefix(part, ":"); ok {
			parts[i] = "{" + name + "}"
		}
	}
	return strings.Join(parts, "/")
}

// Matches reports whether a request with a path goes to the route with a pattern.
func Matches(pattern, path string) bool {
	return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), func(want, got string) bool {
		return want == got || strings.HasPrefix(want, ":")
	})
}
