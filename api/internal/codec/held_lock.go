package codec

import (
	"reflect"
	"slices"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/fieldnames"
)

var heldLocks = NewBinding(reflect.TypeFor[types.HeldLock]())

// Renewal reads the request to renew a lock.
func Renewal(body []byte, held *types.HeldLock, ignored *IgnoredNames) *problem.Problem {
	unknown, p := heldLock(body, held, ignored)
	if p != nil || held.LockMs != nil {
		return p
	}
	if name := fieldnames.Lease(unknown); name != "" {
		return unknownName("field", "", name, "did you mean `lockMs`?")
	}
	return nil
}

// Release reads the request to release a lock.
func Release(body []byte, held *types.HeldLock, ignored *IgnoredNames) *problem.Problem {
	_, p := heldLock(body, held, ignored)
	return p
}

// heldLock reads a renewal or a release, and returns the names of the fields that it has ignored.
func heldLock(body []byte, held *types.HeldLock, ignored *IgnoredNames) (unknown []string, p *problem.Problem) {
	to := reflect.ValueOf(held).Elem()
	readField := heldLocks.fieldReader(to)
	var badOwner *problem.Problem
	p = decodeFields(body, fieldnames.HeldLock, ignored, func(d *decoder, name []byte) *problem.Problem {
		isOwner := string(name) == "owner" // reading the value invalidates name
		p := readField(d, name)
		if isOwner && p != nil && p.Kind == problem.InvalidField {
			badOwner = p
			return nil
		}
		if p != notKnown {
			return p
		}
		if d.atNull() || slices.Contains(fieldnames.Claim, string(name)) {
			return d.skip()
		}
		unknown = append(unknown, string(name))
		return notKnown
	})
	if p != nil {
		return nil, p
	}
	if held.Token == "" && badOwner != nil { // beside a token, the owner is ignored
		return nil, badOwner
	}
	return unknown, heldLocks.missing("", to)
}
