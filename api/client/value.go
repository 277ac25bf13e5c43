package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	strictjson "github.com/go-json-experiment/json"
)

// Encoder makes [Once] save a value as the JSON that encode returns, in place of that of json.Marshal.
func Encoder[T any](encode func(T) ([]byte, error)) ClaimOption {
	return func(r *claimRequest) { r.encode = encode }
}

// Decoder makes [Once] read the saved JSON with decode, for the first caller, too.
func Decoder[T any](decode func([]byte) (T, error)) ClaimOption {
	return func(r *claimRequest) { r.decode = decode }
}

// encodeValue returns valid JSON. A panic of the encoder is an error, because it must not keep the record from being completed.
func encodeValue[T any](value T, encode func(T) ([]byte, error)) (body []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the encoder panicked: %v", p)
		}
	}()
	if encode == nil {
		return json.Marshal(value)
	}
	if body, err = encode(value); err == nil && !isJSON(body) {
		err = errors.New("the encoder did not return JSON")
	}
	return body, err
}

func decodeValue[T any](body []byte, decode func([]byte) (T, error)) (value T, err error) {
	if decode != nil {
		value, err = decode(body)
	} else {
		value, err = unmarshalValue[T](body)
	}
	if err != nil {
		return value, fmt.Errorf("the work is done, but its saved result is no %T: %w", value, err)
	}
	return value, nil
}

// unmarshalValue gives what package json gives, but keeps the numbers that a float64 would change.
func unmarshalValue[T any](body []byte) (value T, err error) {
	needs := decodingOf(reflect.TypeFor[T]())
	keepsNumbers := needs.hasAny && hasLongNumber(body)
	if !needs.unusual && !keepsNumbers {
		// This takes half the time. It refuses what the two would read differently, such as a name in another case.
		if fast := new(T); strictjson.Unmarshal(body, fast, strictjson.RejectUnknownMembers(true)) == nil {
			return *fast, nil
		}
	}
	d := json.NewDecoder(bytes.NewReader(body))
	if keepsNumbers {
		d.UseNumber()
	}
	if err = d.Decode(&value); keepsNumbers {
		useFloats(reflect.ValueOf(&value).Elem())
	}
	return value, err
}

// exactDigits is how many decimal digits a float64 always keeps.
const exactDigits = 15

// hasLongNumber reports whether JSON has a number with an exponent, or with more than exactDigits digits.
func hasLongNumber(body []byte) bool {
	for i, digits := 0, 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '"':
			for i++; i < len(body) && body[i] != '"'; i++ {
				if body[i] == '\\' {
					i++
				}
			}
		case '0' <= c && c <= '9':
			if digits++; digits > exactDigits {
				return true
			}
		case digits > 0 && (c == 'e' || c == 'E'):
			return true
		case c != '.':
			digits = 0
		}
	}
	return false
}

// useFloats replaces each json.Number inside an any by the float64 that json.Unmarshal would give, unless that is another number.
func useFloats(v reflect.Value) {
	if decodesItself(v.Type()) {
		return // it has chosen its numbers itself
	}
	switch v.Kind() {
	case reflect.Interface:
		if v.IsNil() {
			return
		}
		if number, ok := v.Interface().(json.Number); !ok {
			useFloats(v.Elem())
		} else if f, exact := asFloat(string(number)); exact {
			v.Set(reflect.ValueOf(f))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			useFloats(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			useFloats(v.Index(i))
		}
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem() // which can be set
		for entry := v.MapRange(); entry.Next(); {
			element.SetIterValue(entry)
			useFloats(element)
			v.SetMapIndex(entry.Key(), element)
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			if !field.IsZero() { // the decoder has set it
				useFloats(field)
			}
		}
	}
}

// asFloat reports whether the float64 of a JSON number is written with the same digits. An integer must also have exactly its value.
func asFloat(number string) (f float64, exact bool) {
	f, err := strconv.ParseFloat(number, 64)
	exact = err == nil && significantDigits(number) == significantDigits(strconv.FormatFloat(f, 'e', -1, 64))
	return f, exact && (strings.ContainsAny(number, ".eE") || number == strconv.FormatFloat(f, 'f', 0, 64))
}

func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
