package fields

import (
	"reflect"
	"testing"
)

func TestCopyAs(t *testing.T) {
	t.Parallel()
	type from struct {
		Empty, Absent []string
		Limit         *int
		OnlyFrom      string
		private       int
	}
	type to struct {
		_             struct{}
		Limit         *int
		Absent, Empty []string
		OnlyTo        string
		private       int
	}

	got := CopyAs[to](&from{Empty: []string{}, Limit: new(3), OnlyFrom: "x", private: 1})

	// An empty list resets a setting, and an absent list keeps it, so the two must stay apart.
	want := to{Empty: []string{}, Limit: new(3), private: 0}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
