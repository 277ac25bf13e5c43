package types

import (
	"reflect"
	"testing"
)

func TestAsSourceLeavesOutWhatWouldDescribeTheSource(t *testing.T) {
	t.Parallel()
	destination := Destination{
		Name:           "billing",
		ClearedHeaders: []string{"Authorization"},
		CallbackURL:    "https://billing.example/",
		MaxPerSecond:   3,
	}

	got := destination.AsSource()

	want := &Source{CallbackURL: "https://billing.example/", MaxPerSecond: 3}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
