// Package fields copies the fields that two struct types have in common. The types cannot embed a common struct instead,
// because existing programs set those fields in struct literals, which embedding would break. If a field is added to both
// types, it is copied without any further change to the code.
package fields

import "reflect"

// CopyAs returns a new value of the type To. Each of its exported fields is copied from the field with the same name in
// `from`, if there is one. Its other fields are zero. The copy is shallow. Both types must be structs, and CopyAs panics if
// two fields with the same name differ in type.
func CopyAs[To, From any](from *From) To {
	var to To
	source := reflect.ValueOf(from).Elem()
	target := reflect.ValueOf(&to).Elem()

	for i := range target.NumField() {
		field := target.Type().Field(i)
		if !field.IsExported() {
			continue
		}
		if value := source.FieldByName(field.Name); value.IsValid() {
			target.Field(i).Set(value)
		}
	}
	return to
}
