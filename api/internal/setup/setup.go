// Package setup compares what a declarative setup wants with what exists, for tenants and the gateway alike.
//
// The leader compares a setup with its state, because only a node can compare secrets without showing them, and knows how a value
// is spelt once it is stored. A dry run takes the same way, and stops before the first command.
package setup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// The actions of a types.SetupResult.
const (
	ActionCreate = "create"
	ActionUpdate = "update"
	ActionNone   = "none"
)

// UnlessRaced tells the client to repeat a request whose command has met that of another request: the next comparison sees both.
func UnlessRaced(refusal func(*fsm.Result) *problem.Problem) func(*fsm.Result) *problem.Problem {
	return func(r *fsm.Result) *problem.Problem {
		if r.Outcome == fsm.Conflict {
			return problem.Busy.New("another request has changed the same thing meanwhile; send this one again")
		}
		return refusal(r)
	}
}

// Result returns the result for a thing. available is how many more of its kind fit.
func Result(name string, exists bool, changes []types.SetupChange, available int) *types.SetupResult {
	out := &types.SetupResult{Name: name, Action: ActionUpdate, Changes: changes}
	switch {
	case !exists:
		out.Action, out.Available = ActionCreate, int64(max(available, 0))
		for i := range changes {
			changes[i].Before = ""
		}
	case len(changes) == 0:
		out.Action = ActionNone
	}
	return out
}

// Differences compares two JSON objects, field by field.
func Differences(before, after any) (changes []types.SetupChange) {
	var was, is map[string]jsontext.Value
	CopyFields(before, &was)
	CopyFields(after, &is)
	all := maps.Clone(was)
	maps.Copy(all, is)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if c := (types.SetupChange{Field: field, Before: string(was[field]), After: string(is[field])}); c.Before != c.After {
			changes = append(changes, c)
		}
	}
	return changes
}

// ExtraSettings returns the fields that differ from their defaults, and that the request does not give.
func ExtraSettings(defaults, stored, request any) (extras []types.SetupExtra) {
	var given map[string]jsontext.Value
	CopyFields(request, &given)
	for _, c := range Differences(defaults, stored) {
		if given[c.Field] == nil {
			extras = append(extras, types.SetupExtra{Kind: "setting", Name: c.Field})
		}
	}
	return extras
}

// CopyFields sets the fields of to that the JSON of from has.
func CopyFields(from, to any) {
	text, err := json.Marshal(from, json.Deterministic(true))
	if err == nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil {
		panic(fmt.Sprintf("api: copying a %T to a %T: %v", from, to, err)) // their strings were checked when they were read
	}
}
