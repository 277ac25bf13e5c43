package codec

import (
	"reflect"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
)

// Kind is what an operation of a batch does. It is the index of its field in types.Operation.
type Kind int

// The kinds of operations.
const (
	NoKind Kind = iota - 1
	KindClaim
	KindSave
	KindRenew
	KindRelease
)

var (
	kindNames = []string{"claim", "save", "renew", "release"}
	heldLocks = NewBinding(reflect.TypeFor[types.HeldLock]())
	// loosely leaves duplicate names and invalid UTF-8 to the decoder of each operation, so that they fail only that one.
	loosely = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
)

// Part is an operation of a batch that is not decoded yet.
type Part struct {
	Kind Kind
	Body []byte // what the operation's own route would get
}

// Parts splits a batch. It refuses only what concerns all operations.
func Parts(body []byte, ignored *IgnoredNames) (parts []Part, p *problem.Problem) {
	p = decodeAnyDepth(body, []string{"operations"}, ignored, func(d *decoder, name []byte) *problem.Problem {
		switch {
		case string(name) != "operations":
			return notKnown
		case parts != nil:
			return problem.InvalidJSON.New("operations is given twice")
		}
		isNull, p := d.elements("operations", MaxBatch, func(string) *problem.Problem {
			part, p := d.part()
			parts = append(parts, part)
			return p
		})
		if !isNull && p == nil && parts == nil {
			p = d.invalid("operations", "is empty")
		}
		return p
	}, loosely...)
	if p == nil && parts == nil {
		p = problem.MissingField.New("operations is missing")
	}
	return parts, p
}

// part reads an element. Its kind is NoKind unless it is an object with one known field that is not null.
func (d *decoder) part() (Part, *problem.Problem) {
	part, fields := Part{Kind: NoKind}, 0
	if d.json.PeekKind() != jsontext.KindBeginObject {
		return part, d.skip()
	}
	p := d.object(func(d *decoder, name []byte) *problem.Problem {
		kind := Kind(slices.IndexFunc(kindNames, func(k string) bool { return k == string(name) }))
		raw, p := d.verbatim()
		if raw != nil {
			part, fields = Part{kind, raw}, fields+1
		}
		return p
	})
	if fields != 1 {
		part.Kind = NoKind
	}
	return part, p
}

// HeldLock reads a renewal or a release.
func HeldLock(body []byte, ignored *IgnoredNames) (*types.HeldLock, *problem.Problem) {
	held := new(types.HeldLock)
	return held, heldLocks.Read(body, reflect.ValueOf(held).Elem(), ignored)
}

// AppendBatchResults writes each result as its own route does.
func AppendBatchResults(b []byte, batch *types.BatchResults) []byte {
	b = append(b, `{"results":[`...)
	for i := range batch.Results {
		b = AppendName(b, "")
		switch r := &batch.Results[i]; {
		case r.Claim != nil:
			b = AppendClaimResult(b, r.Claim)
		case r.Saved != nil:
			b = AppendCompleted(b, r.Saved)
		case r.Renewed != nil:
			b = AppendJSON(b, r.Renewed)
		case r.Released != nil:
			b = AppendJSON(b, r.Released)
		default:
			b = AppendJSON(b, r.Problem)
		}
	}
	return append(b, `]}`...)
}
