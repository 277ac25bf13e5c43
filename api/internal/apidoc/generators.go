package apidoc

// This file shapes schemas so that client generators turn them into types that can hold every response.

import (
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/internal/codec"
)

// smallIntegers are the fields that always fit in 32 bits, although their tags declare no maximum. A format would needlessly
// change their type in generated clients.
var smallIntegers = []string{
	"status", "statusCode",
	"featureLevel", "voters", "healthyVoters", "failureTolerance", "quorum",
	"timeoutSeconds", "timeoutMs", "dedupeWindowSeconds", "retryDelaysSeconds", "defaultRetryDelaysSeconds",
	"maxConcurrency", "maxPerSecond", "inFlight",
}

// integerFormat returns "int64" unless the field is known to fit in 32 bits, which generators assume if there is no format.
func integerFormat(tag reflect.StructTag) string {
	if maximum, limited := limitIn(tag, "maximum").(int64); limited && maximum <= math.MaxInt32 {
		return ""
	}
	name, _, _ := strings.Cut(tag.Get("json"), ",")
	if slices.Contains(smallIntegers, name) {
		return ""
	}
	return "int64"
}

// unionSchema describes a union as one object with the fields of all alternatives, each optional. With anyOf, a generated
// client takes the first alternative that it can decode, and a lenient decoder reads a problem as an empty ClaimResult.
//
// x-anyOf lists the exact alternatives, for the reference and for package openapicheck. The schema has no name, so that
// generators keep the names that they have made up for it.
func (d *description) unionSchema(t reflect.Type, request bool) object {
	var alternatives []object
	var properties object
	known := make(map[string]object)
	for i := 1; i < t.NumField(); i++ { // field 0 only marks the union
		alternative := codec.ValueType(t.Field(i).Type)
		alternatives = append(alternatives, d.component(alternative, request))
		for _, f := range d.fieldsOf(alternative, request) {
			earlier, shared := known[f.name]
			switch {
			case !shared:
				known[f.name] = f.schema
				properties.add(f.name, f.describedSchema())
			case !reflect.DeepEqual(earlier, f.schema):
				d.fail("the alternatives of %s have different schemas for the field %s", t.Name(), f.name)
			}
		}
	}
	return obj(
		"type", "object",
		"description", "The result of one operation. If `code` is present, the operation failed, and the fields are those of a Problem. "+
			"Otherwise, they are those of the response to the same operation outside a batch.",
		"properties", properties,
		"x-anyOf", alternatives,
	)
}
