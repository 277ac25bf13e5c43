package webhook

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// CheckPointer returns an error unless a text is a JSON Pointer (RFC 6901) to a field.
func CheckPointer(pointer string) error {
	switch {
	case pointer == "" || !isPointer(pointer):
		return errors.New("is not a JSON Pointer such as /data/status")
	case strings.Count(pointer, "~") != strings.Count(pointer, "~0")+strings.Count(pointer, "~1"):
		return errors.New("has a ~ that is neither ~0 for a tilde nor ~1 for a slash")
	}
	return nil
}

// pointerTree finds the values of many JSON Pointers in one pass over a payload. It branches only where the payload does, so a long
// pointer costs a small payload nothing. In an array, * stands for each index.
type pointerTree []watch

// watch is the part of a pointer that is still to be followed.
type watch struct {
	pointer string
	// visit gets each value at the pointer. Of an object or an array, it gets only the opening bracket.
	visit func(jsontext.Value)
	// elements makes visit get the elements of an array at the pointer, instead of the array.
	elements bool
}

func (t *pointerTree) add(pointer string, visit func(jsontext.Value)) {
	*t = append(*t, watch{pointer: pointer, visit: visit})
}

// scan reads a payload, unless the tree is empty.
func (t pointerTree) scan(ctx context.Context, payload []byte) error {
	if len(t) == 0 {
		return nil
	}
	return t.read(ctx, newJSONDecoder(payload))
}

func (t pointerTree) read(ctx context.Context, d *jsontext.Decoder) (err error) {
	var value jsontext.Value
	kind := d.PeekKind()
	isArray := kind == jsontext.KindBeginArray
	enters := len(t) > 0 && (isArray || kind == jsontext.KindBeginObject)
	if enters {
		value = jsontext.Value{byte(kind)}
	} else if value, err = d.ReadValue(); err != nil {
		return err
	}
	for _, w := range t {
		if w.pointer == "" && (!isArray || !w.elements) && ctx.Err() == nil {
			w.visit(value)
		}
	}
	if !enters {
		return ctx.Err()
	}
	var next pointerTree
	return eachMember(d, func(name []byte) error {
		if !isArray && bytes.ContainsAny(name, "~/") {
			name = []byte(pointerEscapes.Replace(string(name)))
		}
		next = next[:0]
		for _, w := range t {
			if w.follow(name) || isArray && w.follow([]byte("*")) {
				next = append(next, w)
			} else if isArray && w.elements && w.pointer == "" {
				next = append(next, watch{visit: w.visit})
			}
		}
		return next.read(ctx, d)
	})
}

// follow removes an escaped name from the beginning of the pointer, and reports whether the name was there.
func (w *watch) follow(name []byte) bool {
	end := 1 + len(name)
	if len(w.pointer) < end || len(w.pointer) > end && w.pointer[end] != '/' || w.pointer[1:end] != string(name) {
		return false
	}
	w.pointer = w.pointer[end:]
	return true
}

// peek finds the scalars at paths below a pointer, in one pass over a body that anybody may have sent. It allows repeated names, so its
// result is only a reason to refuse a request. Paths are names separated by dots.
func (r Request) peek(pointer string, paths ...string) (scalar func(path string) string) {
	var tree pointerTree
	found := map[string]jsontext.Value{}
	for _, path := range paths {
		tree.add(pointer+"/"+strings.ReplaceAll(path, ".", "/"), func(value jsontext.Value) { found[path] = value })
	}
	_ = tree.scan(r.context(), r.Body) // the strict reading refuses broken JSON
	return func(path string) string { return scalarOf(toUTF8(found[path])) }
}
