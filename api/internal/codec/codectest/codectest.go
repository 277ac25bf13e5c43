// Package codectest lets the packages of handlers test their decoding of requests without a server.
package codectest

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// Check fails the test unless err is a problem with the kind and the detail that r expects.
func Check(t *testing.T, r Refusal, err error) {
	t.Helper()
	var p *problem.Problem
	if !errors.As(err, &p) || p == nil {
		t.Fatalf("%.200q: %v", r.Body, err)
	}
	if p.Kind != r.Kind || !strings.Contains(p.Detail, r.Detail) {
		t.Fatalf("%.200q: got %s %q, want %s %q", r.Body, p.Kind.Code, p.Detail, r.Kind.Code, r.Detail)
	}
}

// CheckEncodes fails the test unless cmd can be decoded after it was encoded. The API must accept only commands that a node
// can read back from the log.
func CheckEncodes(t *testing.T, cmd fsm.Command) {
	t.Helper()
	if _, err := fsm.Decode(fsm.Encode(cmd)); err != nil {
		t.Fatalf("the log would refuse %+v: %v", cmd, err)
	}
}

// TokenText is a lock's token with the bytes 0 to 15.
const TokenText = "000102030405060708090a0b0c0d0e0f"

// Refusal is a test case: Body must be refused with a problem of that Kind, whose detail contains Detail.
//
// Refusal is an alias of an unnamed struct type, so that test tables in other packages may use struct literals without field
// names.
type Refusal = struct {
	Name, Body string
	Kind       *problem.Kind
	Detail     string
}

// NotJSON has a few invalid bodies, with which a test can check that a route reads its body strictly. The tests of package
// codec try many more invalid bodies with each type of request.
var NotJSON = []Refusal{
	{"empty", ``, problem.InvalidJSON, "ends too early"},
	{"array", `[{"scope":"s","key":"k"}]`, problem.InvalidJSON, "not an object"},
	{"duplicate", `{"scope":"s","key":"k","scope":"s"}`, problem.InvalidJSON, "duplicate"},
}

// BindAs reads a body as an endpoint with that request type does.
func BindAs[In any](body []byte) (in In, p *problem.Problem) {
	p = codec.NewBinding(reflect.TypeFor[In]()).Read(body, reflect.ValueOf(&in).Elem(), new(codec.IgnoredNames))
	return in, p
}

// BindQueryAs reads parameters as an endpoint with that request type does.
func BindQueryAs[In any](raw string) (in In, p *problem.Problem) {
	p = codec.NewBinding(reflect.TypeFor[In]()).ReadQuery(raw, reflect.ValueOf(&in).Elem())
	return in, p
}
