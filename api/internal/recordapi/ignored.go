package recordapi

import (
	"reflect"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
)

// The names that each request may have.
var (
	claimNames      = namesOf[types.Claim]("")
	saveNames       = namesOf[types.Completion]("")
	readNames       = namesOf[types.RecordQuery]("")
	deleteNames     = namesOf[types.RecordName]("")
	heldLockNames   = namesOf[types.HeldLock]("")
	claimBatchNames = namesOf[types.Claim]("records[].")
	batchNames      = slices.Concat(
		namesOf[types.Claim]("operations[].claim."),
		namesOf[types.Completion]("operations[].save."),
		namesOf[types.HeldLock]("operations[].renew."),
		namesOf[types.HeldLock]("operations[].release."),
	)
)

// namesOf returns the JSON names of the fields of a request's type, each with a prefix.
func namesOf[T any](prefix string) (names []string) {
	for field := range reflect.TypeFor[T]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			names = append(names, prefix+name)
		}
	}
	return names
}

// ignored returns the field "ignored" of a response, or nil if the request had only known names. The header Syllecta-Ignored has
// the same names, but a caller who tries the API by hand reads only the body.
func (req *request) ignored(known []string) *types.IgnoredFields {
	list := *req.http.Ignored()
	if list == "" {
		return nil
	}
	return &types.IgnoredFields{Names: list.Names(), Known: known}
}
