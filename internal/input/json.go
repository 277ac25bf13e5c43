package input

import (
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/syllecta/syllecta/internal/fieldnames"
)

// ErrNotObject is the error that [Object] returns for a text that does not begin as a JSON object.
var ErrNotObject = errors.New("it must be a JSON object")

// Object parses a JSON object into the struct that `to` points to. It ignores the case of names, and rejects unknown fields.
// Its errors quote the names of fields, but no values, and mention no Go types.
func Object(text string, to any) error {
	if !strings.HasPrefix(Trim(text), "{") {
		return ErrNotObject
	}
	if err := checkSyntax(text); err != nil {
		return err
	}

	err := json.Unmarshal([]byte(text), to,
		jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false), json.RejectUnknownMembers(true))
	mismatch, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return err
	}
	path := strings.Join(slices.Collect(mismatch.JSONPointer.Tokens()), ".")
	if errors.Is(err, json.ErrUnknownName) {
		return fmt.Errorf("%.64q is not a known field; %s", path, suggestField(mismatch.JSONPointer.LastToken(), mismatch.GoType))
	}
	return fmt.Errorf("%.64q is not %s", path, describeType(mismatch.GoType))
}

// checkSyntax returns an error unless the text is exactly one JSON value.
func checkSyntax(text string) error {
	decoder := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowDuplicateNames(true))
	_, err := decoder.ReadValue()
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("it ends too early; add the missing quote or closing brace")
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		position := 1 + utf8.RuneCountInString(text[:syntax.ByteOffset])
		return fmt.Errorf("it is not valid JSON at character %d; check the colons and commas, "+
			"and put names and strings in straight double quotes", position)
	}
	if _, err := decoder.ReadToken(); err != io.EOF {
		return errors.New("unexpected text after the closing brace")
	}
	return nil
}

// suggestField names the field of a struct that an unknown name resembles, or else lists all fields.
func suggestField(name string, object reflect.Type) string {
	var known []string
	for field := range object.Fields() {
		if jsonName, _, _ := strings.Cut(field.Tag.Get("json"), ","); jsonName != "" {
			known = append(known, jsonName)
		}
	}
	if i := fieldnames.NearMiss(name, known); i >= 0 {
		return fmt.Sprintf("use %q", known[i])
	}
	return `valid fields are "` + strings.Join(known, `", "`) + `"`
}

// describeType names the JSON values that fit a type, in the words of the API's errors.
func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Int64:
		return "an integer"
	case reflect.Struct:
		return "an object"
	default:
		return "valid"
	}
}
