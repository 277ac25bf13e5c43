package input

import (
	"strings"
	"testing"
)

type testOptions struct {
	Seconds int64 `json:"seconds,omitzero"`
	Token   *struct {
		Header string `json:"header"`
		Basic  bool   `json:"basic"`
	} `json:"token"`
}

func TestObjectIgnoresCase(t *testing.T) {
	t.Parallel()
	var got testOptions
	if err := Object(` {"Seconds": 60, "token": null} `, &got); err != nil || got.Seconds != 60 {
		t.Errorf("got %+v and the error %v, want 60 seconds", got, err)
	}
}

func TestObjectErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		``:                           "it must be a JSON object",
		`null`:                       "it must be a JSON object",
		`seconds=60`:                 "it must be a JSON object",
		`{"seconds":60`:              "it ends too early",
		`{seconds:60}`:               "it is not valid JSON at character 2",
		`{"é":1,“seconds”:60}`:       "it is not valid JSON at character 8",
		`{"seconds":60}, "token":{}`: "unexpected text after the closing brace",
		`{}{}`:                       "unexpected text after the closing brace",
		`{"seconds":"60"}`:           `"seconds" is not an integer`,
		`{"seconds":1.5}`:            `"seconds" is not an integer`,
		`{"token":"x"}`:              `"token" is not an object`,
		`{"token":{"header":1}}`:     `"token.header" is not a string`,
		`{"token":{"basic":"yes"}}`:  `"token.basic" is not true or false`,
		`{"token":{"heder":"x"}}`:    `"token.heder" is not a known field; use "header"`,
		`{"color":1}`:                `"color" is not a known field; valid fields are "seconds", "token"`,
	} {
		if err := Object(text, new(testOptions)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
