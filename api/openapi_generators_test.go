package api_test

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"regexp"
	"testing"
)

var largeInteger = regexp.MustCompile(`/(fence|term|index|seq|\w+Index|storedBytes|disk\w+Bytes)$`)

// TestOpenAPISuitsGenerators looks for the schemas from which generators are known to make broken clients. TestGeneratedClients
// in test/clients runs such clients, but takes minutes.
func TestOpenAPISuitsGenerators(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var document any
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	alternative := regexp.MustCompile(`/(anyOf|oneOf)/\d+$`)
	eachObject(document, "#", func(at string, schema map[string]any) {
		maximum, _ := schema["maximum"].(float64)
		large := maximum > math.MaxInt32 || schema["type"] == "integer" && largeInteger.MatchString(at)
		if large && schema["format"] != "int64" {
			t.Errorf("%s can exceed 32 bits, and lacks the format int64", at)
		}
		if schema["$ref"] != nil && schema["properties"] != nil {
			t.Errorf("%s has properties beside a reference, which gives a type without fields", at)
		}
		if schema["$ref"] != nil && alternative.MatchString(at) {
			t.Errorf("%s is one of several objects, which a lenient decoder cannot tell apart", at)
		}
		if _, several := schema["type"].([]any); several {
			t.Errorf("%s has a list of types, some of which generators drop", at)
		}
	})
}

// eachObject visits all objects in a JSON value, with their paths.
func eachObject(value any, at string, visit func(at string, object map[string]any)) {
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			eachObject(item, fmt.Sprint(at, "/", i), visit)
		}
	case map[string]any:
		visit(at, value)
		for name, field := range value {
			eachObject(field, at+"/"+name, visit)
		}
	}
}
